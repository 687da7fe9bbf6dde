# A rollback does not turn a canceled build green.
workflows: true
jobs:
    - {name: test-a}
    - {name: deploy-a}
events:
    - {do: push, id: 1}
    - {do: run}
    - {do: push}
    - {do: finish, job: test-a}
    - {do: cancel}
    - {do: retry, of: 1, rollback: true}
    - {do: run}
    - {do: archive}
