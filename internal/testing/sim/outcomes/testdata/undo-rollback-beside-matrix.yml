# The rollback of an undo job stops the newer matrix that it depends on.
pipelines:
    - name: p
      jobs:
        - {name: j2, needs: [{job: j1}], when: [{manual: true}], if: {status: success() || failure()}, environment: staging}
        - {name: j1, matrix: 2, adjusted: true, environment: staging}
    - name: q
      jobs:
        - {name: j2, when: [{path: c}]}
events:
    - {do: push}
    - {do: finish, build: 1, job: p/j1 (2)}
    - {do: finish, build: 1, job: p/j1 (9), exit: fail}
    - {do: push, touch: ac}
    - {do: approve, rollback: true, build: 1, job: p/j2}
