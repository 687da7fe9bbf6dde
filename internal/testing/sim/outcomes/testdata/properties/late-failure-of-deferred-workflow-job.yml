# A workflow's job from a follow-up plan fails on an older commit with the head's files.
workflows: true
jobs:
    - {name: test-b, for: changes}
    - {name: package-b, filter: true, needs: [test-b], if: '!cancelled() && !contains(needs.*.result, ''failure'')'}
events:
    - {do: push}
    - {do: run}
    - {do: start, job: test-b}
    - {do: push}
    - {do: finish, exit: fail}
