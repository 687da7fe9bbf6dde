# Archiving does not change a badge that shows an earlier commit.
jobs:
    - {name: deploy-a, gate: blocking}
    - {name: package-b}
    - {name: cleanup}
events:
    - {do: push}
    - {do: reject}
    - {do: pull_request}
    - {do: start}
    - {do: close}
    - {do: run}
    - {do: push}
    - {do: archive}
