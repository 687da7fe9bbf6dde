# The publisher accepts a skipped dependency, but handles no failure.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a]}
    - {name: deploy-a, filter: true, needs: [detect-a], if: "!cancelled() && !contains(needs.*.result, 'failure')", secret: true}
events:
    - {do: push}
    - {do: finish}
    - {do: finish, job: test-a, exit: fail}
    - {do: run}
    - {do: push}
