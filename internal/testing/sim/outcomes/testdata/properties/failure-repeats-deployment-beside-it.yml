# A deployment shares a dependency with the failed job, but does not need that job.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true, needs: [detect-a]}
events:
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: push, touch: c}
