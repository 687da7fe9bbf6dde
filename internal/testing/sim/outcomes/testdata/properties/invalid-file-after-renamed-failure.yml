# The push that renames and skips the failed job ends after a later one with an invalid file.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
events:
    - {do: push, touch: a}
    - {do: finish}
    - {do: finish, exit: fail}
    - {do: push, rename: test-a}
    - {do: push, invalid: true}
    - {do: run}
    - {do: push}
