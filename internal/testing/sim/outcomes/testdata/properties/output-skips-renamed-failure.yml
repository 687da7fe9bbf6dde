# The push that renames the failed job also skips it.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
events:
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, touch: c, rename: test-a}
