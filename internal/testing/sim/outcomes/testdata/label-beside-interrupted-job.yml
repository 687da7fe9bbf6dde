# A job that a restore holds keeps the statuses of its commit pending.
pipelines:
    - when: [{event: pull_request, labeled: true}]
      jobs:
        - {name: j2}
        - {name: j1, when: [{manual: true}]}
events:
    - {do: pull_request, ref: "2"}
    - {do: label, ref: "2"}
    - {do: restore}
    - {do: finish, build: 2, job: j2}
