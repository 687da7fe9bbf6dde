# A build that waits for a group gets it before the next combination of an earlier build.
workflows:
    - name: q
      jobs:
        - {name: j1, matrix: 3, max_parallel: 1, group: {}}
events:
    - {do: pull_request}
    - {do: finish, build: 1, job: q/j1 (1)}
    - {do: pull_request}
    - {do: finish, build: 1, job: q/j1 (2)}
