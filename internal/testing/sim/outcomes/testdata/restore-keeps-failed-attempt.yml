# A deployment that fails, and is held instead of being retried, counts as failed. So does its rejection.
pipelines:
    - jobs:
        - {name: j1}
        - {name: j2, retry: any, environment: staging}
events:
    - {do: push}
    - {do: finish, build: 1, job: j1}
    - {do: restore, survive: true}
    - {do: finish, build: 1, job: j2, exit: fail}
    - {do: reject, build: 1, job: j2}
