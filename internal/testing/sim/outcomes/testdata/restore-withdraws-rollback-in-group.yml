# A restore withdraws the approval of a rollback, so a newer build no longer spares that build.
pipelines:
    - group: {name: "2", cancel: true}
      jobs:
        - {name: j4, when: [{manual: true}], parallel: 2}
        - {name: j1}
events:
    - {do: push, edit: widen}
    - {do: approve, rollback: true, build: 1, job: j4 (3/3)}
    - {do: push}
    - {do: restore}
