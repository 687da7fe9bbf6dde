# While a failed job runs again, its commit is pending, even if all its steps are skipped.
pipelines:
    - name: p
      jobs:
        - {name: j2, when: [{manual: true}], matrix: 2}
    - name: q
      jobs:
        - {name: j1, step: [{event: schedule}], matrix: 2, fail_on_loss: true}
events:
    - {do: start}
    - {do: finish, build: 1, job: q/j1 (2)}
    - {do: finish, build: 1, job: q/j1 (1)}
    - {do: retry, build: 1}
    - {do: approve, build: 1, job: p/j2 (2)}
    - {do: finish, build: 1, job: p/j2 (2)}
    - {do: restore}
    - {do: retry, build: 2, job: q/j1 (1)}
