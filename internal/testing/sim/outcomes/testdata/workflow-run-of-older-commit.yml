# The run of an earlier push ends last. The deployment that follows it needs a rollback, though its build is of the head.
pipelines:
    - jobs:
        - name: j1
        - name: j2
          when: [{event: workflow_run}]
          environment: staging
events:
    - {do: push}
    - {do: push}
    - {do: finish, build: 2, job: j1}
    - {do: finish, build: 3, job: j2}
    - {do: finish, build: 1, job: j1}
    - {do: retry, build: 4, job: j2}
    - {do: retry, build: 4, job: j2, rollback: true}
