# A job that is queued and canceled at once, with its build, is not a new result for the commit's status.
pipelines:
    - jobs:
        - {name: j1, generate: [{name: j1, when: [{manual: true}]}, {name: j2, needs: [{job: j1}], when: [{status: always}]}]}
events:
    - {do: push}
    - {do: retry, build: 1}
    - {do: finish, build: 1, job: j1}
    - {do: finish, build: 2, job: j1, exit: bad_file}
    - {do: cancel, build: 1}
