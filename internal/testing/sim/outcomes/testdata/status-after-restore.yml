# An attempt that a restore has lost is no result, so its build does not replace the failure of another.
pipelines:
    - schedule: true
      jobs:
        - {name: j1, environment: staging}
        - {name: j2, environment: staging}
events:
    - {do: push}
    - {do: tick}
    - {do: tick}
    - {do: finish, build: 3, job: j1, exit: fail}
    - {do: restore}
    - {do: cancel, build: 2}
