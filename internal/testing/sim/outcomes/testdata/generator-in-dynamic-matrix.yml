# A job that a dynamic matrix has generated is not gone from a commit that has the matrix.
pipelines:
    - jobs:
        - {name: j3, needs: [{job: j2}], reads: j2, dynamic: true, generate: [{name: j2, environment: staging}], environment: staging}
        - {name: j2, environment: staging}
events:
    - {do: push, ref: dev}
    - {do: restore}
    - {do: start}
    - {do: finish, build: 2, job: j2, count: 1}
    - {do: start, ref: dev}
    - {do: finish, build: 2, job: j3 (1)}
