# A job that is retried within its build waits for a slot that the build has released.
pipelines:
    - name: q
      jobs:
        - {name: j1}
downstream:
    - name: p
      group: {per_ref: true}
      jobs:
        - {name: j1, matrix: 2}
    - name: q
      jobs:
        - {name: j1, group: {per_ref: true}}
events:
    - {do: push, downstream: true}
    - {do: finish, build: 1, job: p/j1 (2)}
    - {do: finish, build: 1, job: p/j1 (1)}
    - {do: retry, build: 1, job: p/j1 (2)}
