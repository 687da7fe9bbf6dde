# A job that its condition has skipped for a dependency's change runs later, even under a new name.
jobs:
    - {name: test-a, filter: true}
    - {name: deploy-a, needs: [test-a], slow: true}
events:
    - {do: push, quick: true}
    - {do: finish}
    - {do: push, rename: deploy-a}
