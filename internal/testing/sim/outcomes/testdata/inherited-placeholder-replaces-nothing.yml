# Only an inherited step selects the deployment of the second push, so that may be held.
pipelines:
    - group: {cancel: true}
      jobs:
        - {name: j3, needs: [{job: j2}], step: [{path: a}], reads: j2, environment: staging}
        - {name: j2, when: [{manual: true}]}
events:
    - {do: push, ref: dev}
    - {do: push, ref: dev}
