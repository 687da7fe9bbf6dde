# Main adds a job that deploys without an environment. An older branch copies it.
jobs:
    - {name: lint}
    - {name: deploy-a, for: pushes, filter: true, secret: true, late: true}
events:
    - {do: push, touch: a}
    - {do: push, ref: dev, touch: c}
    - {do: push, touch: a, add: true}
    - {do: run}
    - {do: push, ref: dev, touch: c, add: true}
