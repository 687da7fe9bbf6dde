# Of two results that one event gives a job, the later one counts.
pipelines:
    - jobs:
        - {name: j1, when: [{path: c}], matrix: 2}
        - {name: j2, needs: [{job: j1}], when: [{status: always}], matrix: 2, fail_fast: true, group: {}}
        - {name: j3, matrix: 2, trigger: true}
        - {name: j5, environment: production}
        - {name: j6, needs: [{job: j2}, {job: j5}], when: [{status: failure}], matrix: 2, fail_fast: true, group: {}, trigger: true, wait: true}
downstream:
    - jobs:
        - {name: j1, reuse: a, group: {cancel: true}}
events:
    - {do: start}
    - {do: finish, build: 1, job: j1 (1)}
    - {do: finish, build: 3, job: j1}
    - {do: start}
    - {do: finish, build: 4, job: j1 (2)}
    - {do: finish, build: 1, job: j1 (2)}
    - {do: finish, build: 1, job: j2 (1), exit: temporary}
    - {do: finish, build: 4, job: j1 (1)}
    - {do: reject, build: 1, job: j5}
    - {do: finish, build: 4, job: j2 (1)}
    - {do: push}
    - {do: finish, build: 4, job: j2 (2), exit: error}
    - {do: finish, build: 8, job: j2 (1)}
    - {do: reject, build: 4, job: j5}
    - {do: finish, build: 8, job: j2 (2)}
