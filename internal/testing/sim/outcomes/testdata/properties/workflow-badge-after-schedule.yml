# A schedule that skips the failed job leaves the badge of its workflow red.
workflows: true
jobs:
    - {name: lint, for: branches}
    - {name: nightly, for: schedule}
events:
    - {do: push}
    - {do: finish, exit: fail}
    - {do: tick}
