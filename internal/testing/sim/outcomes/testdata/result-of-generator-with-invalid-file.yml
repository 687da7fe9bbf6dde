pipelines:
    - jobs:
        - {name: j1, generate: [{name: j2}]}
        - {name: j3, needs: [{job: j1}], when: [{status: always}], if: {result: true}}
events:
    - {do: push}
    - {do: finish, build: 1, job: j1, exit: bad_file}
