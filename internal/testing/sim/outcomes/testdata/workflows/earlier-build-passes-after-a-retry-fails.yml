# A job that a failed retry did not reach does not count once another build has passed without it.
workflows:
    - name: q
      jobs:
        - {name: j1}
        - {name: j2, needs: [j1], here: skip}
events:
    - {do: merge_group}
    - {do: pull_request}
    - {do: retry, build: 1}
    - {do: finish, build: 3, job: q/j1, exit: fail}
