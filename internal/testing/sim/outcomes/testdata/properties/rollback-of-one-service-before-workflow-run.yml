# The rollback of one job does not take back the service that is deployed after its run.
jobs:
    - {name: deploy-a, for: run}
    - {name: deploy-b}
events:
    - {do: push, id: 1}
    - {do: push, touch: a}
    - {do: run}
    - {do: retry, of: 1, job: deploy-b, rollback: true}
