# The retry of an older commit that skips a failed job does not end its failure.
jobs:
    - {name: deploy-a, filter: true}
    - {name: nightly}
events:
    - {do: push, id: 1}
    - {do: run}
    - {do: push, id: 3}
    - {do: push}
    - {do: retry, of: 1}
    - {do: finish, job: deploy-a, exit: fail}
    - {do: retry, of: 3}
