# The job fails after a push has renamed it, and the next push does not start its workflow.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true}
events:
    - {do: push, touch: a, break: true}
    - {do: push, rename: test-a}
    - {do: run}
    - {do: push, touch: c}
