# The rollback of one service does not let another move to older files.
jobs:
    - {name: test-a}
    - {name: deploy-a, needs: [test-a]}
    - {name: deploy-b}
events:
    - {do: push, id: 1}
    - {do: push, touch: a}
    - {do: run}
    - {do: retry, of: 1, job: deploy-b, rollback: true}
    - {do: retry}
