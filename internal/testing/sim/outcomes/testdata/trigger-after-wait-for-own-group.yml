# A trigger that has waited for its own group delays no later build.
pipelines:
    - jobs:
        - {name: j1, group: {two: true}, trigger: true, wait: true}
downstream:
    - jobs:
        - {name: j1}
        - {name: j2, needs: [{job: j1}], group: {}}
events:
    - {do: pull_request}
    - {do: push}
    - {do: pull_request}
    - {do: push}
    - {do: restore}
    - {do: restore, overdue: true}
    - {do: finish, build: 8, job: j1}
