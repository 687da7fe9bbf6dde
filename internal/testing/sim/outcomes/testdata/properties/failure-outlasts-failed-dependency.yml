# A failure stays while a later push cannot run the job.
jobs:
    - {name: test-a}
    - {name: deploy-a, filter: true, needs: [test-a], if: '!failure() && !cancelled()', gate: environment}
events:
    - {do: push}
    - {do: run}
    - {do: approve}
    - {do: finish, exit: fail}
    - {do: push}
    - {do: finish, exit: fail}
    - {do: push}
