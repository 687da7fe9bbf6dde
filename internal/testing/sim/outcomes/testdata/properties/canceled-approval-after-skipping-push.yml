# The second push has a placeholder for the deployment, which skips it.
jobs:
    - {name: bundle-a, filter: true}
    - {name: detect-a}
    - {name: deploy-a, needs: [bundle-a], if: '!failure() && !cancelled()', gate: environment, strict: true}
events:
    - {do: push}
    - {do: run}
    - {do: push}
    - {do: cancel, job: deploy-a}
    - {do: push}
