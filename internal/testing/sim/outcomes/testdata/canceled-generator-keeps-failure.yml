# A generated job stays failed if its generator is canceled in a retry.
pipelines:
    - name: p
      group: {cancel: true}
      jobs:
        - {name: j1, when: [{manual: true}], matrix: 2, generate: [{name: j2}]}
events:
    - {do: push}
    - {do: approve, build: 1, job: p/j1 (2)}
    - {do: retry, build: 1}
    - {do: finish, build: 1, job: p/j1 (2)}
    - {do: finish, build: 1, job: p/j1 (2)/j2, exit: fail}
    - {do: approve, build: 2, job: p/j1 (1)}
    - {do: finish, build: 2, job: p/j1 (1)}
    - {do: finish, build: 2, job: p/j1 (1)/j2}
    - {do: push}
    - {do: approve, build: 3, job: p/j1 (2)}
