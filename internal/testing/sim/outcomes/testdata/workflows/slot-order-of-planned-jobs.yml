# A job that a follow-up plan adds gets its slot after the jobs of the first plan.
workflows:
    - name: p
      jobs:
        - {name: j1, matrix: 3, max_parallel: 1, jobs: [{name: j1}, {name: j2, needs: [j1]}, {name: j3, needs: [j2], if: always() && NEED.result == 'skipped'}]}
events:
    - {do: merge_group}
    - {do: retry, build: 1}
    - {do: merge_group}
    - {do: cancel, build: 3, job: p/j1 (2)/j1}
    - {do: finish, build: 3, job: p/j1 (1)/j1}
    - {do: finish, build: 3, job: p/j1 (1)/j2}
