# A rejection does not start a job that excludes failures and cancellations.
jobs:
    - {name: test-a, gate: environment}
    - {name: package-a, needs: [test-a], if: '!cancelled() && !contains(needs.*.result, ''failure'')'}
events:
    - {do: push}
    - {do: reject}
