# The job fails for a push and for a schedule, and is then renamed and skipped.
jobs:
    - {name: lint}
    - {name: test-b, slow: true}
    - {name: nightly, for: schedule}
events:
    - {do: push, touch: b, break: true}
    - {do: tick}
    - {do: push, rename: test-b, quick: true}
