# A retry that keeps a failure has the commit's latest result, even if none of its jobs has started.
pipelines:
    - name: p
      jobs:
        - {name: j1, environment: production}
events:
    - {do: start}
    - {do: retry, build: 1}
    - {do: approve, build: 2, job: p/j1}
    - {do: finish, build: 2, job: p/j1, exit: fail}
    - {do: approve, build: 1, job: p/j1}
    - {do: finish, build: 1, job: p/j1}
    - {do: retry_failed, build: 2}
    - {do: cancel, build: 3}
