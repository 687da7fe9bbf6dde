# A canceled build in which nothing ran does not replace the failure from another branch.
pipelines:
    - name: p
      jobs:
        - {name: j1, when: [{manual: true}], matrix: 2}
events:
    - {do: push}
    - {do: approve, build: 1, job: p/j1 (1)}
    - {do: finish, build: 1, job: p/j1 (1), exit: fail}
    - {do: push}
    - {do: push, ref: dev, back: 1}
    - {do: cancel, build: 3}
