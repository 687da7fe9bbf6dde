# A retry of an older commit does not set the branch's status, also without pushes.
pipelines:
    - jobs:
        - {name: j1}
        - {name: j2, needs: [{job: j1}]}
events:
    - {do: start}
    - {do: retry, build: 1}
    - {do: finish, build: 2, job: j1}
    - {do: finish, build: 2, job: j2, exit: fail}
    - {do: push, missed: true}
    - {do: start}
    - {do: retry, build: 2, job: j1}
    - {do: finish, build: 4, job: j1}
    - {do: finish, build: 4, job: j2}
