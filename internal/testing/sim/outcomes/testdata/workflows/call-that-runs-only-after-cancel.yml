# A call that runs because of a cancellation continues after its first job has been queued.
workflows:
    - name: p
      jobs:
        - {name: j1}
        - {name: j2, needs: [j1], if: cancelled(), jobs: [{name: j1}, {name: j2, needs: [j1], if: always() && NEED.result == 'cancelled'}]}
events:
    - {do: push}
    - {do: cancel, build: 1}
    - {do: finish, build: 1, job: p/j1}
