# Canceling a job does not start one that excludes cancellations.
jobs:
    - {name: lint}
    - {name: test-a, needs: [lint]}
    - {name: package-a, needs: [test-a], if: '!cancelled() && !contains(needs.*.result, ''failure'')'}
events:
    - {do: push}
    - {do: cancel, job: lint}
