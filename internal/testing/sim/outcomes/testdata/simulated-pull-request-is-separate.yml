# A hold in a manual build does not replace the cancellation of a simulated pull request.
pipelines:
    - name: q
      group: {cancel: true}
      jobs:
        - {name: j1, allow_failure: true, fail_on_loss: true, environment: staging}
        - {name: j2, environment: legacy}
events:
    - {do: push}
    - {do: start, event: pull_request}
    - {do: start}
    - {do: restore}
