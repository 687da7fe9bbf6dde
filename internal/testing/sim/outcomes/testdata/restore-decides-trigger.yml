# A push gets a result when a restore holds the last job of the build that it has triggered.
pipelines:
    - jobs:
        - {name: j1, matrix: 2, trigger: true, wait: true}
downstream:
    - jobs:
        - {name: j1, matrix: 2, environment: staging}
events:
    - {do: push, ref: dev}
    - {do: finish, build: 2, job: j1 (2), exit: fail}
    - {do: push, ref: dev}
    - {do: finish, build: 5, job: j1 (2)}
    - {do: restore}
