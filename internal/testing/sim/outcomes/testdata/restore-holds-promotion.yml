# The held promotion stays with its build, so the last push does not repeat the deployment before it.
pipelines:
    - jobs:
        - {name: stage, when: [{path: a}], environment: staging}
        - {name: test, when: [{path: b}]}
        - {name: promote, needs: [{job: stage}, {job: test}], environment: staging}
events:
    - {do: push, touch: b}
    - {do: restore}
    - {do: push, touch: a}
    - {do: finish, build: 2, job: stage}
    - {do: finish, build: 2, job: test}
    - {do: push}
    - {do: approve, build: 2, job: promote}
    - {do: finish, build: 2, job: promote}
