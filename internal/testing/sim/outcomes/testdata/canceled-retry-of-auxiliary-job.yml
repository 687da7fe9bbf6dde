# A canceled retry of a build in which nothing ran is not reported as skipped.
pipelines:
    - group: {cancel: true}
      jobs:
        - {name: j1, auxiliary: true}
events:
    - {do: push}
    - {do: finish, build: 1, job: j1}
    - {do: retry, build: 1}
    - {do: push}
    - {do: finish, build: 2, job: j1, exit: stopped}
