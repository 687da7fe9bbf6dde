# A job fails after the push that has renamed it has passed without approval.
jobs:
    - {name: test-a, filter: true, gate: job}
    - {name: lint}
events:
    - {do: push, touch: a, break: true}
    - {do: approve}
    - {do: push, id: 2, rename: test-a}
    - {do: run, of: 2}
