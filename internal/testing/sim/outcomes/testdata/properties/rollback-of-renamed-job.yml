# The rollback of a renamed job leaves other services alone.
jobs:
    - {name: deploy-a}
    - {name: test-b}
    - {name: deploy-b}
events:
    - {do: push, id: 1}
    - {do: run}
    - {do: push, rename: deploy-b}
    - {do: push, touch: a}
    - {do: retry, of: 1, job: deploy-b, rollback: true}
