# A job that gets its run's commit does not go back to an older one without a rollback, even if it has no environment.
pipelines:
    - name: p
      jobs:
        - {name: j1}
    - name: q
      jobs:
        - {name: j1, when: [{event: workflow_run}]}
events:
    - {do: push}
    - {do: push}
    - {do: finish, build: 2, job: p/j1}
    - {do: finish, build: 1, job: p/j1}
    - {do: retry, build: 4}
    - {do: retry, build: 4, rollback: true}
    - {do: finish, build: 6, job: q/j1}
