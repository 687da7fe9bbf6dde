# An output skips the failed test, and the deployment accepts a skipped dependency.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true, needs: [test-a], if: '!failure() && !cancelled()'}
events:
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c, rename: test-a}
