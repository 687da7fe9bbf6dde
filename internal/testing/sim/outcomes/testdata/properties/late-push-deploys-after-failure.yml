# A later push has failed the test again before the second push decides on its deployment.
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true, needs: [test-a], if: '!cancelled() && !contains(needs.*.result, ''failure'')'}
events:
    - {do: push, touch: ab}
    - {do: finish}
    - {do: finish, exit: fail}
    - {do: push}
    - {do: pull_request, touch: a, break: true}
    - {do: push, id: 14, from: "1"}
    - {do: run, of: 14}
