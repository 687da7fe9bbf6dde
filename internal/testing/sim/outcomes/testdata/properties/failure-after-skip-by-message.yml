# The job fails after the next push has skipped it.
jobs:
    - {name: lint}
    - {name: test-a, slow: true}
events:
    - {do: push, id: 1, touch: a, break: true}
    - {do: push, id: 2, touch: c, quick: true}
    - {do: run, of: 2}
