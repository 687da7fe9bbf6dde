# A job loses the attempts of all its earlier runs if it is reopened after its result was taken.
pipelines:
    - jobs:
        - {name: j1, matrix: 2, parallel: 2}
events:
    - {do: push}
    - {do: finish, build: 1, job: 'j1 (1, 2/2)', exit: fail}
    - {do: retry_failed, build: 1}
    - {do: cancel, build: 1}
    - {do: restore}
    - {do: retry, build: 1, job: 'j1 (2, 2/2)'}
    - {do: retry_failed, build: 2}
