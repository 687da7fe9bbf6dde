# A failure stays while the renamed job awaits approval.
workflows: true
jobs:
    - {name: test-a, gate: environment}
    - {name: package-a, filter: true}
events:
    - {do: push, touch: a, break: true}
    - {do: approve}
    - {do: push, rename: test-a}
