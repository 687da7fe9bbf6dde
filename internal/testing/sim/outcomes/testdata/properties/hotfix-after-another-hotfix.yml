# The second branch lacks what the first has deployed.
jobs:
    - {name: test-a, filter: true}
    - {name: deploy-a, for: pushes, needs: [test-a]}
events:
    - {do: push, touch: a}
    - {do: run}
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, ref: topic, back: 1, touch: a}
    - {do: run}
    - {do: push, ref: dev, back: 1, touch: b}
    - {do: run}
