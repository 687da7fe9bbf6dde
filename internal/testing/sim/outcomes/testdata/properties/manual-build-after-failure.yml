# A manual build that skips the failed job leaves the badge red.
jobs:
    - {name: lint}
    - {name: deploy-a}
events:
    - {do: push}
    - {do: start}
    - {do: finish, job: deploy-a, exit: fail}
