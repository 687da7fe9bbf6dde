# A failure that an output skips must not repeat the deployment that it needs.
workflows: true
jobs:
    - {name: detect-a}
    - {name: deploy-a, filter: true}
    - {name: smoke-a, needs: [deploy-a, detect-a], selected: true}
events:
    - {do: push, touch: a, break_smoke: true}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c}
