# A running retry does not bring back a failure that another retry has ended.
pipelines:
    - name: p
      jobs:
        - {name: j1}
    - name: q
      jobs:
        - {name: j1, step_if: {input: true}}
events:
    - {do: push}
    - {do: finish, build: 1, job: p/j1}
    - {do: finish, build: 1, job: q/j1, exit: error}
    - {do: retry, build: 1}
    - {do: retry_failed, build: 1}
    - {do: retry, build: 1, job: q/j1}
    - {do: finish, build: 4, job: q/j1}
