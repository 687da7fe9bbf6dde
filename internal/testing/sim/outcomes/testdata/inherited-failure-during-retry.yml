# A failed attempt that is repeated does not make an inherited failure the newest result.
pipelines:
    - jobs:
        - {name: j1, retry: any}
events:
    - {do: push}
    - {do: finish, build: 1, job: j1, exit: error}
    - {do: retry_failed, build: 1}
    - {do: finish, build: 2, job: j1}
    - {do: retry_failed, build: 1}
    - {do: finish, build: 3, job: j1, exit: fail}
