pipelines:
    - name: p
      group: {cancel: true}
      schedule: true
      jobs:
        - {name: j1, parallel: 2}
        - {name: j2, environment: staging}
events:
    - {do: push}
    - {do: restore, overdue: true}
    - {do: finish, build: 1, job: p/j1 (1/2)}
    - {do: finish, build: 1, job: p/j1 (2/2)}
    - {do: finish, build: 2, job: p/j1 (1/2)}
    - {do: finish, build: 2, job: p/j1 (2/2)}
    - {do: retry, build: 2}
    - {do: approve, build: 2, job: p/j2}
    - {do: restore, overdue: true}
