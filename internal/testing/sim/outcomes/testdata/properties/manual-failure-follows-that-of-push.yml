# The job fails for a push and for a manual build, and is then renamed and skipped.
jobs:
    - {name: test-b, filter: true, slow: true}
    - {name: extra}
events:
    - {do: push, touch: b, break: true}
    - {do: start}
    - {do: push, add: true, invalid: true}
    - {do: push, rename: test-b, quick: true}
