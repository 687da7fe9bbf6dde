# A restore that holds a job gives its build no new result, so the commit keeps the later one.
pipelines:
    - jobs:
        - {name: j1, generate: [{name: j1}]}
        - {name: j2, when: [{manual: true}]}
events:
    - {do: push}
    - {do: retry, build: 1}
    - {do: finish, build: 2, job: j1, exit: bad_file}
    - {do: finish, build: 1, job: j1}
    - {do: finish, build: 1, job: j1/j1}
    - {do: approve, build: 2, job: j2}
    - {do: restore}
    - {do: reject, build: 2, job: j2}
