# A failure that an output skips must not start the workflow for every push.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true, secret: true}
events:
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c}
    - {do: run}
    - {do: push, touch: c}
