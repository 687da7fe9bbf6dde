# The rejection of a blocking job counts after a retry has passed without running it.
pipelines:
    - jobs:
        - {name: j2}
        - {name: j4, when: [{manual: true}], step_if: {input: true}, blocking: true}
events:
    - {do: push}
    - {do: finish, build: 1, job: j2}
    - {do: reject, build: 1, job: j4}
    - {do: retry, build: 1}
    - {do: retry, build: 1, job: j4}
    - {do: finish, build: 2, job: j2}
    - {do: approve, build: 3, job: j4}
    - {do: finish, build: 3, job: j4}
    - {do: reject, build: 2, job: j4}
