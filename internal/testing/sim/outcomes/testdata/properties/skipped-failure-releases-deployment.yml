# An output skips the failed test, and the deployment accepts a skipped dependency.
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true, needs: [test-a], optional: true}
events:
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c, rename: test-a}
