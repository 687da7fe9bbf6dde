# No job of a run that is replaced while it waits is evaluated, so its environment cannot refuse it.
workflows:
    - name: p
      group: {name: p}
      jobs:
        - {name: j1}
        - {name: j3, needs: [j1], if: cancelled(), environment: production}
events:
    - {do: push}
    - {do: push, ref: dev}
    - {do: push}
