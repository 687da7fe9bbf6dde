# An output has skipped the deployment, and the edit of the workflow is outside its path filter.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true, needs: [test-a]}
events:
    - {do: push}
    - {do: run}
    - {do: push, remove: test-a}
