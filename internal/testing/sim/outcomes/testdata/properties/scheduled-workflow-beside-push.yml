# A badge ignores a job that only a scheduled workflow runs.
workflows: true
jobs:
    - {name: lint}
    - {name: nightly, for: schedule}
events:
    - {do: push, id: 1}
    - {do: push}
    - {do: tick}
    - {do: run, of: 1}
    - {do: finish, exit: fail}
    - {do: finish, exit: fail}
