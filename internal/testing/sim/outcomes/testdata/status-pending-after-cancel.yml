# The commit's status is pending again if the cancellation of a held job lets another job run.
pipelines:
    - jobs:
        - {name: j1, parallel: 2, environment: production}
        - {name: j2, needs: [{job: j1}], when: [{status: always}]}
events:
    - {do: push}
    - {do: reject, build: 1, job: j1 (2/2)}
    - {do: cancel, build: 1, job: j1 (1/2)}
