# A later pass without steps counts as a skip, which ends another build's cancellation.
pipelines:
    - jobs:
        - {name: j1, when: [{manual: true}]}
        - {name: j2, step: [{branch: dev}], group: {}}
events:
    - {do: start}
    - {do: approve, build: 1, job: j1}
    - {do: restore}
    - {do: start}
    - {do: cancel, build: 2, job: j2}
    - {do: finish, build: 1, job: j2}
    - {do: approve, build: 2, job: j1}
    - {do: finish, build: 2, job: j1}
