# The rollback of a retry still applies when its job is held.
pipelines:
    - jobs:
        - {name: j1}
        - {name: j2, environment: staging}
events:
    - {do: push}
    - {do: finish, build: 1, job: j2, exit: fail}
    - {do: push}
    - {do: finish, build: 2, job: j2}
    - {do: restore, survive: true}
    - {do: retry, build: 1, job: j2, rollback: true}
    - {do: approve, build: 1, job: j2}
    - {do: finish, build: 1, job: j2}
