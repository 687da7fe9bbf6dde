# The rollback of one renamed job does not let another renamed job deploy older files.
workflows: true
jobs:
    - {name: test-a}
    - {name: deploy-a, needs: [test-a]}
    - {name: deploy-b}
events:
    - {do: push}
    - {do: retry, id: 6}
    - {do: push, id: 7, rename: deploy-a}
    - {do: push, rename: deploy-b}
    - {do: push, touch: ab}
    - {do: run}
    - {do: retry, of: 6, job: deploy-b, rollback: true}
    - {do: retry, of: 7}
