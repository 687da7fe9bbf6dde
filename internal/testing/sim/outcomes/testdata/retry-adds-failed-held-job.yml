# A failed job keeps its failure while it is held in a retry, also if its placeholder adds it again.
pipelines:
    - jobs:
        - {name: j1}
        - {name: j2, needs: [{job: j1}], reads: j1, when: [{manual: true}]}
events:
    - {do: push}
    - {do: finish, build: 1, job: j1}
    - {do: approve, build: 1, job: j2}
    - {do: finish, build: 1, job: j2, exit: fail}
    - {do: retry, build: 1, job: j1}
    - {do: finish, build: 2, job: j1}
