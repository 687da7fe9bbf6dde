# The run of an earlier push ends last. Its deployment needs a rollback, even if its build has another job to run.
pipelines:
    - jobs:
        - name: j1
        - name: j2
          when: [{event: workflow_run}]
          environment: staging
        - name: j3
          when: [{event: workflow_run, manual: true}]
events:
    - {do: push}
    - {do: push}
    - {do: finish, build: 2, job: j1}
    - {do: finish, build: 3, job: j2}
    - {do: reject, build: 3, job: j3}
    - {do: finish, build: 1, job: j1}
    - {do: retry, build: 4, job: j2}
    - {do: retry, build: 4, job: j2, rollback: true}
