# A retry in which nothing runs does not replace the failure in the commit's status.
pipelines:
    - jobs:
        - {name: j1, when: [{manual: true}]}
events:
    - {do: push}
    - {do: approve, build: 1, job: j1}
    - {do: finish, build: 1, job: j1, exit: error}
    - {do: retry_failed, build: 1}
    - {do: approve, build: 2, job: j1}
    - {do: retry, build: 2}
    - {do: finish, build: 2, job: j1, exit: temporary}
    - {do: reject, build: 3, job: j1}
