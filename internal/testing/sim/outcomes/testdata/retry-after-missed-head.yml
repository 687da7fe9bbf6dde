# The retry of a workflow_run whose plan has found another head is ordered like a new build.
pipelines:
    - jobs:
        - {name: j2, when: [{event: workflow_run}]}
        - {name: j1}
events:
    - {do: push}
    - {do: push, missed: true}
    - {do: finish, build: 1, job: j1}
    - {do: push}
    - {do: finish, build: 3, job: j1}
    - {do: retry, build: 2}
