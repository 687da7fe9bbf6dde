# Each push runs the package again for the failed test. The deployment has no filter of its own.
jobs:
    - {name: package-a, filter: true}
    - {name: test-a, needs: [package-a]}
    - {name: deploy-a, needs: [package-a]}
events:
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: a}
