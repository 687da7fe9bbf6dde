# No change has selected j2, so the failure of its dependency must not start it in a later push.
pipelines:
    - jobs:
        - {name: j1, when: [{path: b}], environment: unknown}
        - {name: j2, needs: [{job: j1}], environment: staging}
events:
    - {do: start}
    - {do: push}
    - {do: push}
