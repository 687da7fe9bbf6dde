# The rollback of an undo job stops a newer deployment, although an unrelated job ran in only one build.
pipelines:
    - jobs:
        - {name: j1, environment: staging}
        - {name: j3, environment: unknown}
        - {name: j4, needs: [{job: j1}, {job: j3}], when: [{status: always}], environment: staging}
        - {name: j5, when: [{branch: main}]}
events:
    - {do: tag}
    - {do: restore, survive: true}
    - {do: finish, build: 1, job: j1}
    - {do: push}
    - {do: approve, rollback: true, build: 1, job: j4}
