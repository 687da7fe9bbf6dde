# The confirmation of a restore does not replace a failure with an older success.
pipelines:
    - name: p
      jobs:
        - {name: j2}
    - name: q
      jobs:
        - {name: j1, environment: production}
events:
    - {do: push}
    - {do: restore}
    - {do: restore}
    - {do: retry, build: 1}
    - {do: finish, build: 2, job: p/j2}
    - {do: approve, build: 1, job: q/j1}
    - {do: finish, build: 1, job: q/j1}
    - {do: restore}
