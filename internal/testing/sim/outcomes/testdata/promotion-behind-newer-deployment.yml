# A newer build deploys in place of the canceled job, also if its environment requires no rollbacks.
pipelines:
    - jobs:
        - {name: j1, environment: staging}
        - {name: j3, needs: [{job: j1}], environment: legacy}
events:
    - {do: push, missed: true}
    - {do: push, ref: dev}
    - {do: finish, build: 1, job: j1}
    - {do: push, back: 1}
