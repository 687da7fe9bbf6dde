# The run of a tag does not deploy a head that has failed, unless a user retries that build.
pipelines:
    - name: p
      jobs:
        - {name: j1}
    - name: q
      jobs:
        - {name: j1, environment: staging, when: [{event: workflow_run, result: success}]}
events:
    - {do: push}
    - {do: tag, back: 1}
    - {do: finish, build: 1, job: p/j1, exit: fail}
    - {do: finish, build: 2, job: p/j1}
    - {do: retry, build: 4}
    - {do: finish, build: 5, job: q/j1}
