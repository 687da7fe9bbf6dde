# A placeholder that a retry never reaches keeps the result of the other build.
workflows:
    - name: p
      jobs:
        - {name: j1, jobs: [{name: j1}, {name: j2, jobs: [{name: j2}]}]}
        - {name: j3, needs: [j1], if: NEED.outputs.flag == 'true'}
    - name: q
      jobs:
        - {name: j3}
events:
    - {do: push}
    - {do: finish, build: 1, job: q/j3}
    - {do: retry, build: 1}
    - {do: cancel, build: 2, job: p/j1/j2/j2}
