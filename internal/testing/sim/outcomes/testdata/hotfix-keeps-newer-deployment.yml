# A branch from an older commit runs the test that has failed on main, but does not deploy its older files.
pipelines:
    - jobs:
        - {name: j1, when: [{path: a}]}
        - {name: j2, needs: [{job: j1}], environment: staging}
events:
    - {do: push, touch: a}
    - {do: finish, build: 1, job: j1}
    - {do: finish, build: 1, job: j2}
    - {do: push, touch: a}
    - {do: finish, build: 2, job: j1}
    - {do: finish, build: 2, job: j2}
    - {do: push, touch: a}
    - {do: finish, build: 3, job: j1, exit: fail}
    - {do: push, ref: dev, back: 2, touch: b}
    - {do: finish, build: 4, job: j1}
