# An output skips the failed job in the next push, as with paths-filter.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
events:
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, touch: c}
