# Main has renamed the deployment since the branch began.
jobs:
    - {name: test-a, filter: true}
    - {name: deploy-a, for: pushes, needs: [test-a]}
events:
    - {do: push, touch: a}
    - {do: run}
    - {do: push, touch: a, rename: deploy-a}
    - {do: run}
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, ref: dev, back: 2, touch: b}
    - {do: run}
