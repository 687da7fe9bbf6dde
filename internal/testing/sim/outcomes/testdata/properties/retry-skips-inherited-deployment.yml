# Running the failed job again would replace the deployment of main.
job_statuses: true
jobs:
    - {name: test-a}
    - {name: deploy-a, for: pushes, filter: true}
events:
    - {do: push}
    - {do: push, ref: dev, back: 1}
    - {do: approve}
    - {do: finish, exit: fail}
    - {do: run}
    - {do: retry}
