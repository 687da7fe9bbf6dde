# Renaming a failed job does not turn its branch green.
jobs:
    - {name: test-a, filter: true}
    - {name: extra}
events:
    - {do: push, add: true}
    - {do: push, touch: a, break: true}
    - {do: push, rename: test-a}
