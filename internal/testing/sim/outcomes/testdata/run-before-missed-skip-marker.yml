# A commit with a skip marker whose webhook is lost is newer than the run's commit, so its deployment is not refused.
pipelines:
    - name: p
      when: [{}, {event: workflow_run}]
      schedule: true
      jobs:
        - {name: j1, environment: staging}
events:
    - {do: push}
    - {do: tick}
    - {do: push, edit: skip_ci, missed: true}
    - {do: push}
    - {do: finish, build: 2, job: p/j1}
    - {do: finish, build: 1, job: p/j1}
    - {do: finish, build: 3, job: p/j1}
