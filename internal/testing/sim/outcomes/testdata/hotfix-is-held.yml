# Another branch has deployed last. The hotfix runs the test that has failed on main, and its deployment and trigger are held.
pipelines:
    - jobs:
        - {name: j1, when: [{path: a}]}
        - {name: j2, needs: [{job: j1}], environment: staging}
        - {name: j3, needs: [{job: j1}], trigger: true}
events:
    - {do: push, touch: a}
    - {do: finish, build: 1, job: j1, exit: fail}
    - {do: push, ref: topic, touch: a}
    - {do: finish, build: 2, job: j1}
    - {do: finish, build: 2, job: j2}
    - {do: push, ref: dev, touch: b}
    - {do: finish, build: 4, job: j1}
    - {do: approve, build: 4, job: j2}
    - {do: finish, build: 4, job: j2}
    - {do: reject, build: 4, job: j3}
