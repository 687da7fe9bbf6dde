# Archiving a build does not let its canceled retry replace the result.
jobs:
    - {name: deploy-a, gate: blocking}
events:
    - {do: push, id: 1}
    - {do: approve}
    - {do: run}
    - {do: push}
    - {do: retry, of: 1}
    - {do: push, ref: dev}
    - {do: archive}
    - {do: cancel}
    - {do: push, ref: dev}
    - {do: archive}
