# Only the pull request has a clean-up, and it is closed before its last push has a plan.
jobs:
    - {name: preview}
    - {name: cleanup}
events:
    - {do: push, invalid: true}
    - {do: pull_request}
    - {do: close}
    - {do: pull_request}
    - {do: close}
