# A build that has not reached its deployment does not undo a rollback.
workflows: true
jobs:
    - {name: package-a}
    - {name: deploy-a, needs: [package-a], group: true}
events:
    - {do: push, id: 1}
    - {do: push, touch: a}
    - {do: run}
    - {do: push}
    - {do: retry, of: 1, job: deploy-a, rollback: true}
