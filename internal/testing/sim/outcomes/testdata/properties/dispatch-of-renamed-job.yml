# A job counts for its branch even if no push has run it under its new name.
workflows: true
jobs:
    - {name: test-a, filter: true}
events:
    - {do: push}
    - {do: run}
    - {do: push, rename: test-a}
    - {do: start, job: test-a}
    - {do: finish, exit: fail}
