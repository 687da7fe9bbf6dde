# Another branch is ahead in staging. No newer build deploys to the next environment, so that job is an error.
pipelines:
    - jobs:
        - {name: j1, environment: staging}
        - {name: j2, needs: [{job: j1}], environment: legacy}
        - {name: j3, needs: [{job: j1}], reads: j1, environment: production}
events:
    - {do: push, ref: dev}
    - {do: start}
