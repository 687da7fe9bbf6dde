# A trigger that has waited for its build's group delays no later build.
pipelines:
    - group: {two: true}
      jobs:
        - {name: j4}
        - {name: j3, trigger: true}
        - {name: j2, needs: [{job: j1}], trigger: true, wait: true}
        - {name: j1}
downstream:
    - jobs:
        - {name: j1, environment: staging}
events:
    - {do: push}
    - {do: finish, build: 2, job: j1}
    - {do: push}
    - {do: push}
    - {do: push}
    - {do: finish, build: 3, job: j4}
    - {do: finish, build: 1, job: j4}
    - {do: finish, build: 4, job: j1}
    - {do: finish, build: 3, job: j1}
    - {do: finish, build: 7, job: j1}
    - {do: finish, build: 1, job: j1}
