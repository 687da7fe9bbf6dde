# A later build that awaits approval does not hide a running one from the branch's status.
pipelines:
    - schedule: true
      jobs:
        - {name: j3, when: [{path: a}, {event: workflow_run, result: failure}], trigger: true, wait: true}
downstream:
    - name: p
      group: {cancel: true}
      jobs:
        - {name: j1, when: [{manual: true}]}
events:
    - {do: push}
    - {do: tick}
    - {do: start}
    - {do: approve, build: 5, job: p/j1}
    - {do: finish, build: 5, job: p/j1}
    - {do: start}
    - {do: tick}
    - {do: tick}
    - {do: approve, build: 11, job: p/j1}
