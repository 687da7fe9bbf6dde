# A running deployment does not undo a rollback.
jobs:
    - {name: deploy-a, gate: job}
events:
    - {do: push}
    - {do: push, touch: a}
    - {do: approve}
    - {do: approve, rollback: true}
