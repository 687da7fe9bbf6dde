# A run that began before a rollback does not undo it, and a rollback does not replace a later push.
pipelines:
    - name: p
      jobs:
        - {name: j1}
    - name: q
      jobs:
        - {name: j1, when: [{event: workflow_run}]}
events:
    - {do: push}
    - {do: finish, build: 1, job: p/j1}
    - {do: push}
    - {do: push}
    - {do: retry, build: 1, rollback: true}
    - {do: finish, build: 5, job: p/j1}
    - {do: finish, build: 3, job: p/j1}
    - {do: retry, build: 1, rollback: true}
    - {do: push}
    - {do: finish, build: 9, job: p/j1}
    - {do: finish, build: 8, job: p/j1}
