# A failed job that is gone may have become one that its condition skips.
pipelines:
    - name: p
      when: [{path: c}]
      jobs:
        - {name: j3, step: [{branch: main}], parallel: 2}
    - name: q
      jobs:
        - {name: j2, when: [{path: c}], if: {input: true}, parallel: 2}
events:
    - {do: push, edit: widen}
    - {do: push, ref: dev}
    - {do: finish, build: 2, job: p/j3 (3/3), exit: error}
    - {do: push, ref: dev, edit: widen}
    - {do: finish, build: 3, job: p/j3 (2/2)}
    - {do: finish, build: 3, job: p/j3 (1/2)}
    - {do: push, ref: dev}
