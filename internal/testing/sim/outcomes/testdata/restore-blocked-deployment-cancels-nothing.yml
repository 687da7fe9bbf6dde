# A deployment that is going to be held does not cancel one that is running.
pipelines:
    - schedule: true
      group: {cancel: true}
      jobs:
        - {name: j1, group: {name: "2", two: true}}
        - {name: j2, needs: [{job: j1}], environment: staging}
events:
    - {do: push}
    - {do: cancel, build: 1}
    - {do: finish, build: 1, job: j1, exit: stopped}
    - {do: tick}
    - {do: finish, build: 2, job: j1}
    - {do: restore, survive: true, overdue: true}
