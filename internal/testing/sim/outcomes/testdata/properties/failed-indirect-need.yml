# A condition on the results of all needs sees an indirect failure.
workflows: true
jobs:
    - {name: test-a}
    - {name: package-a, needs: [test-a]}
    - {name: deploy-a, needs: [package-a], if: '!cancelled() && !contains(needs.*.result, ''failure'')'}
events:
    - {do: push, touch: a, break: true}
