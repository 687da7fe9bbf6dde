# The invalid file of a copy that no longer exists has no new name among the skipped jobs.
pipelines:
    - jobs:
        - {name: j1, parallel: 2, generate: [{name: j1, when: [{path: c}]}]}
events:
    - {do: push}
    - {do: push, edit: widen}
    - {do: finish, build: 1, job: j1 (1/2), exit: bad_file}
    - {do: finish, build: 2, job: j1 (3/3)}
    - {do: finish, build: 2, job: j1 (2/3)}
    - {do: finish, build: 2, job: j1 (1/3)}
