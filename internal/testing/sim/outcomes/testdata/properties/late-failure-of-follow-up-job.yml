# The branch has no record of the job, and its head has not started the workflow.
workflows: true
jobs:
    - {name: deploy-a, filter: true, gate: job}
    - {name: detect-a}
    - {name: smoke-a, needs: [deploy-a, detect-a], selected: true}
events:
    - {do: push, id: 1, touch: ab, break_smoke: true}
    - {do: push}
    - {do: retry, of: 1}
    - {do: finish}
    - {do: push}
    - {do: approve}
