# Another job keeps the second build open, after that has skipped the failed job.
jobs:
    - {name: deploy-a, filter: true}
    - {name: deploy-b, gate: step, group: true}
    - {name: detect-a}
    - {name: smoke-a, needs: [deploy-a, detect-a], selected: true}
events:
    - {do: push, touch: ab, break_smoke: true}
    - {do: run}
    - {do: push}
    - {do: run}
    - {do: push}
