# A user cancels the first deployment while it runs. The second does not start.
workflows:
    - name: p
      jobs:
        - {name: j1, matrix: 2, max_parallel: 1, environment: staging}
events:
    - {do: push}
    - {do: cancel, build: 1, job: p/j1 (1)}
    - {do: finish, build: 1, job: p/j1 (1), exit: stopped}
