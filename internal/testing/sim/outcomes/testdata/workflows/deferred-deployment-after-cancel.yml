# A job that needs an approval is canceled with its run, also if it is planned after the cancellation.
workflows:
    - name: p
      jobs:
        - {name: j1}
        - {name: j3, needs: [j1], if: always() && NEED.result == 'cancelled', environment: production}
events:
    - {do: push, ref: dev}
    - {do: cancel, build: 1}
    - {do: finish, build: 1, job: p/j1}
