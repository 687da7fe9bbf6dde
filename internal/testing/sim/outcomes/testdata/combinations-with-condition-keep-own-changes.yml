pipelines:
    - jobs:
        - {name: j1, when: [{path: a}]}
        - {name: j2, needs: [{job: j1}]}
        - {name: j4, needs: [{job: j2}], when: [{path: c}], if: {status: '!success()'}, matrix: 2}
events:
    - {do: push, touch: bc}
    - {do: finish, build: 1, job: j4 (1)}
    - {do: push}
