# If no push has run a job, a dispatched workflow still does not end another's failure.
workflows: true
jobs:
    - {name: test-b, slow: true}
    - {name: nightly, for: schedule}
events:
    - {do: push, quick: true}
    - {do: tick}
    - {do: finish, exit: fail}
    - {do: start, job: test-b}
