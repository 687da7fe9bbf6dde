# The matrix of the next push lacks the failed combination.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true, matrix: true}
events:
    - {do: push, touch: a}
    - {do: finish, job: detect-a}
    - {do: finish, job: test-a 2, exit: fail}
    - {do: run}
    - {do: push, touch: c}
