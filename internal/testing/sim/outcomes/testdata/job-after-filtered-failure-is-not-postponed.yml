# A path filter has skipped the failed dependency, so no later push must run it for j3.
pipelines:
    - when: [{path: b}]
      jobs:
        - {name: j2}
        - {name: j3, needs: [{job: j2}], when: [{path: c}]}
events:
    - {do: start}
    - {do: finish, build: 1, job: j2, exit: fail}
    - {do: push, touch: c}
    - {do: push}
