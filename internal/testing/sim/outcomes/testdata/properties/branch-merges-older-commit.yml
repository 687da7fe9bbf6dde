# Main deploys twice. A branch that has not changed the services merges the first of those commits.
jobs:
    - {name: deploy-a, for: pushes, filter: true}
    - {name: deploy-b, for: pushes, filter: true, secret: true}
events:
    - {do: push, touch: ab}
    - {do: run}
    - {do: push, ref: dev, touch: c}
    - {do: push, touch: ab}
    - {do: run}
    - {do: push, touch: ab}
    - {do: run}
    - {do: push, ref: dev, merge: true, back: 1}
