# A generated job's condition reads the job of its own file, not a generator with the same name.
pipelines:
    - jobs:
        - name: j1
          generate:
            - {name: j1, when: [{event: schedule}]}
            - {name: j2, needs: [{job: j1, optional: true}], if: {flag: true}, reads: j1}
events:
    - {do: push}
    - {do: finish, build: 1, job: j1, flag: true}
