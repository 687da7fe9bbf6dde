# No preview is created after the clean-up of its pull request.
jobs:
    - {name: lint}
    - {name: preview, needs: [lint], group: true}
    - {name: cleanup, group: true}
events:
    - {do: push}
    - {do: pull_request, ref: "2"}
    - {do: close, ref: "2"}
