# The branch has started an inherited deployment. That of main must wait for it.
jobs:
    - {name: deploy-a, for: pushes, filter: true, slow: true}
events:
    - {do: push}
    - {do: push, ref: dev}
    - {do: push, touch: a, quick: true}
    - {do: run}
    - {do: push, ref: topic, from: dev}
    - {do: push}
    - {do: finish}
