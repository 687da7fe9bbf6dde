# A job's own condition is not an input of its result.
pipelines:
    - jobs:
        - {name: j1, when: [{manual: true}, {path: b}], reuse: b}
        - {name: j3, trigger: true}
events:
    - {do: push, touch: bc}
    - {do: finish, build: 1, job: j1}
    - {do: push}
    - {do: approve, build: 3, job: j1}
