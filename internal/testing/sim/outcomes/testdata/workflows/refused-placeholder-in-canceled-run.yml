# A placeholder that needs a Windows job is refused before its environment is known.
workflows:
    - name: p
      jobs:
        - {name: j1, matrix: 2, jobs: [{name: j1}, {name: j2, needs: [j1], if: failure(), here: windows}]}
        - {name: j3, needs: [j1], if: cancelled(), dynamic: true, environment: production}
events:
    - {do: pull_request}
    - {do: finish, build: 1, job: p/j1 (2)/j1, exit: unstarted}
    - {do: finish, build: 1, job: p/j1 (2)/j1, exit: unstarted}
    - {do: cancel, build: 1}
    - {do: finish, build: 1, job: p/j1 (1)/j1}
