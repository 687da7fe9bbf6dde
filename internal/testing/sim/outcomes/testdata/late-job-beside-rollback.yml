# A job that is planned after a newer push has left the group does not get its build's rollback canceled.
pipelines:
    - group: {name: "2", cancel: true}
      jobs:
        - {name: j1}
        - {name: j2, when: [{manual: true}], group: {per_ref: true, cancel: true}}
        - {name: j3, when: [{manual: true}], group: {per_ref: true}}
        - {name: j4, needs: [{job: j3}]}
        - {name: j5, needs: [{job: j1}, {job: j4}], when: [{status: always}], reads: j1}
events:
    - {do: push}
    - {do: finish, build: 1, job: j1}
    - {do: approve, rollback: true, build: 1, job: j2}
    - {do: push}
    - {do: finish, build: 2, job: j1}
    - {do: approve, build: 2, job: j2}
