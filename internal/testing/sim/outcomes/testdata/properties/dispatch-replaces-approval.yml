# The group lets a dispatched run replace the approval that the deployment needs.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, gate: blocking, group: true, cancel: true}
    - {name: deploy-a, needs: [test-a]}
events:
    - {do: push}
    - {do: finish}
    - {do: start, job: deploy-a}
    - {do: approve}
