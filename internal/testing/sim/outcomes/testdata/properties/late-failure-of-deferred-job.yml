# A job from a follow-up plan fails on an older commit with the head's files.
jobs:
    - {name: lint}
    - {name: test-a, filter: true, needs: [lint], if: '!failure() && !cancelled()'}
events:
    - {do: push, id: 1}
    - {do: run}
    - {do: push}
    - {do: retry, of: 1}
    - {do: run}
    - {do: retry, job: test-a}
    - {do: finish, exit: fail}
