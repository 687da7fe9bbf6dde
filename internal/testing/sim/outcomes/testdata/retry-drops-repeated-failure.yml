# A retry that passes without a job ends its failure, even if it has failed in two builds.
pipelines:
    - name: q
      jobs:
        - {name: j2, needs: [{job: j1}], matrix: 2}
        - {name: j1, step: [{input: true}]}
events:
    - {do: start}
    - {do: finish, build: 1, job: q/j1, exit: error}
    - {do: start}
    - {do: finish, build: 2, job: q/j1, exit: error}
    - {do: retry_failed, build: 2}
    - {do: finish, build: 3, job: q/j1}
    - {do: finish, build: 3, job: q/j2 (1)}
    - {do: finish, build: 3, job: q/j2 (2)}
