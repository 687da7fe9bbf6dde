# Running the smoke test later would repeat the deployment.
workflows: true
jobs:
    - {name: deploy-a, filter: true}
    - {name: smoke-a, needs: [deploy-a], slow: true}
events:
    - {do: push, quick: true}
    - {do: run}
    - {do: push}
