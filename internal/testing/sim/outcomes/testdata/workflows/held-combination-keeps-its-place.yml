# The third combination is approved first, but waits for the second, and ends when that is rejected.
workflows:
    - name: p
      jobs:
        - {name: j1, matrix: 3, max_parallel: 1, environment: production}
events:
    - {do: push}
    - {do: approve, build: 1, job: p/j1 (3)}
    - {do: approve, build: 1, job: p/j1 (1)}
    - {do: finish, build: 1, job: p/j1 (1)}
    - {do: reject, build: 1, job: p/j1 (2)}
