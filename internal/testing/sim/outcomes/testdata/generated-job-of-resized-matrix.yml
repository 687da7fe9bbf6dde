# A generated deployment does not count as removed when its generator's matrix changes.
pipelines:
    - jobs:
        - {name: j1, environment: staging, trigger: true}
        - {name: j2, parallel: 2, generate: [{name: j1, environment: staging}], environment: staging}
events:
    - {do: push}
    - {do: finish, build: 1, job: j2 (1/2)}
    - {do: push, edit: widen}
