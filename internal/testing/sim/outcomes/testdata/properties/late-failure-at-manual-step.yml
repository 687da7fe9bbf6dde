# A late failure counts while the head awaits the approval of the same job, as an early one does.
jobs:
    - {name: test-b, filter: true, slow: true}
    - {name: deploy-b, needs: [test-b], if: '!cancelled() && !contains(needs.*.result, ''failure'')', gate: step}
events:
    - {do: push, id: 5, quick: true}
    - {do: push}
    - {do: run}
    - {do: approve, of: 5}
    - {do: finish, exit: fail}
