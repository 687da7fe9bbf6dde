# The deployment waits while the commit message skips the failed test, and runs once that passes.
jobs:
    - {name: package-a, filter: true}
    - {name: test-a, slow: true}
    - {name: deploy-a, needs: [package-a, test-a], filter: true, optional: true}
events:
    - {do: push, touch: a}
    - {do: finish, job: test-a, exit: fail}
    - {do: run}
    - {do: push, touch: c, quick: true}
    - {do: run}
    - {do: push, touch: c, quick: true}
    - {do: run}
    - {do: push, touch: c}
