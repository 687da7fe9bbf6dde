# A rejected job is offered again if its condition makes it a placeholder.
pipelines:
    - jobs:
        - {name: j2, when: [{path: c}], environment: staging}
        - {name: j4, needs: [{job: j2}], when: [{path: c}], if: {status: '!failure() && !cancelled()'}, environment: production}
events:
    - {do: push, ref: dev}
    - {do: finish, build: 1, job: j2}
    - {do: reject, build: 1, job: j4}
    - {do: push, ref: dev}
