# The cancellation of a single held job is a new result for the commit's status.
pipelines:
    - name: p
      jobs:
        - {name: j1}
        - {name: j3, matrix: 2, generate: [{name: j1, matrix: 2, environment: production}], environment: production}
events:
    - {do: start}
    - {do: finish, build: 1, job: p/j1}
    - {do: approve, build: 1, job: p/j3 (1)}
    - {do: finish, build: 1, job: p/j3 (1)}
    - {do: start}
    - {do: start}
    - {do: approve, build: 1, job: p/j3 (1)/j1 (2)}
    - {do: finish, build: 2, job: p/j1}
    - {do: finish, build: 3, job: p/j1, exit: fail}
    - {do: finish, build: 1, job: p/j3 (1)/j1 (2)}
    - {do: cancel, build: 3, job: p/j3 (1)}
    - {do: cancel, build: 2}
