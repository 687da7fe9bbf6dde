# The result of a push before the rename does not end the failure of a renamed job.
jobs:
    - {name: deploy-a, filter: true, gate: job}
    - {name: deploy-b}
events:
    - {do: push, id: 1}
    - {do: push}
    - {do: approve, of: 1}
    - {do: push, rename: deploy-a}
    - {do: finish, job: deploy-a, exit: fail}
