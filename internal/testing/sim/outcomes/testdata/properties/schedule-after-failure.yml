# A schedule that skips the failed job leaves the badge red.
jobs:
    - {name: test-b, for: branches}
    - {name: nightly, for: schedule}
events:
    - {do: push}
    - {do: finish, exit: fail}
    - {do: tick}
