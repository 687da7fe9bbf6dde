# A failure that the commit message skips must not repeat the deployment that it needs.
workflows: true
jobs:
    - {name: deploy-a, filter: true}
    - {name: smoke-a, needs: [deploy-a], slow: true}
events:
    - {do: push, touch: a, break_smoke: true}
    - {do: run}
    - {do: push, touch: c, quick: true}
    - {do: run}
    - {do: push, touch: c, quick: true}
    - {do: run}
    - {do: push, touch: c, quick: true}
