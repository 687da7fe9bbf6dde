# A failed deployment with always() counts while it awaits its next approval.
jobs:
    - {name: lint}
    - {name: test-a, filter: true}
    - {name: deploy-a, needs: [test-a], if: always(), gate: step, trigger: true}
events:
    - {do: push}
    - {do: finish}
    - {do: approve}
    - {do: finish, exit: fail}
    - {do: push}
