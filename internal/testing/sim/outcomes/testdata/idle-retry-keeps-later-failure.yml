# A retry in which no job runs does not end a later failure.
pipelines:
    - jobs:
        - {name: j1, when: [{manual: true}]}
        - {name: j2}
        - {name: j3, needs: [{job: j2}], when: [{status: always, manual: true}], if: {result: true}, trigger: true, wait: true}
downstream:
    - when: [{branch: dev}]
      jobs:
        - {name: j1}
events:
    - {do: push}
    - {do: retry, build: 1}
    - {do: finish, build: 1, job: j2, exit: fail}
    - {do: retry, build: 2}
    - {do: finish, build: 3, job: j2}
    - {do: cancel, build: 3}
    - {do: approve, build: 1, job: j3}
    - {do: retry_failed, build: 3}
