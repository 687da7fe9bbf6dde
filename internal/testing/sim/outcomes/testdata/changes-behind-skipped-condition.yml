# A job keeps its changes for a dependent behind a job that its condition has skipped.
pipelines:
    - jobs:
        - {name: j1, when: [{path: a}]}
        - {name: j3, needs: [{job: j1}], if: {status: '!failure()', input: true}}
        - {name: j4, needs: [{job: j3, optional: true}]}
events:
    - {do: push, touch: a}
    - {do: finish, build: 1, job: j1}
    - {do: push}
