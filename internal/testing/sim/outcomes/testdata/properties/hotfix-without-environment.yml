# Main is red, and a branch from an older commit changes another service.
jobs:
    - {name: test-a, filter: true}
    - {name: deploy-a, for: pushes, needs: [test-a], secret: true}
events:
    - {do: push, touch: a}
    - {do: run}
    - {do: push, touch: a}
    - {do: run}
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, ref: dev, back: 2, touch: b}
    - {do: run}
