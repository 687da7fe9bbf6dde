# An invalid workflow does not count as one that has lost its jobs.
workflows: true
jobs:
    - {name: test-a, slow: true}
    - {name: package-a, filter: true}
events:
    - {do: push}
    - {do: push, invalid: true}
    - {do: finish, job: test-a, exit: fail}
    - {do: push, quick: true}
