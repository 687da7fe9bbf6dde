# A job misses its promotion if the build of its trigger was refused.
pipelines:
    - jobs:
        - {name: j1, environment: legacy, trigger: true, wait: true}
        - {name: j3, needs: [{job: j1}], environment: production}
downstream:
    - name: p
      jobs:
        - {name: j1, environment: staging}
events:
    - {do: push, ref: dev}
    - {do: start}
