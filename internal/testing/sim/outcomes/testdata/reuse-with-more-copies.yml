# The number of a dependency's copies is not an input of a result.
pipelines:
    - name: p
      jobs:
        - {name: j1, parallel: 2}
    - name: q
      jobs:
        - {name: j1, needs: [{job: p/j1}], reuse: b}
events:
    - {do: push}
    - {do: finish, build: 1, job: p/j1 (2/2)}
    - {do: finish, build: 1, job: p/j1 (1/2)}
    - {do: finish, build: 1, job: q/j1}
    - {do: push, edit: widen}
    - {do: finish, build: 2, job: p/j1 (3/3)}
    - {do: finish, build: 2, job: p/j1 (1/3)}
    - {do: finish, build: 2, job: p/j1 (2/3)}
