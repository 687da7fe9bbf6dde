# A retry that passes while a generator is held does not end the failure of its generated jobs.
pipelines:
    - jobs:
        - {name: j1, when: [{manual: true}], parallel: 2, generate: [{name: j1, trigger: true}]}
events:
    - {do: push}
    - {do: retry, build: 1}
    - {do: retry, build: 2}
    - {do: retry, build: 2}
    - {do: approve, build: 4, job: j1 (1/2)}
    - {do: approve, build: 3, job: j1 (2/2)}
    - {do: finish, build: 4, job: j1 (1/2), exit: bad_file}
    - {do: finish, build: 3, job: j1 (2/2)}
    - {do: push}
