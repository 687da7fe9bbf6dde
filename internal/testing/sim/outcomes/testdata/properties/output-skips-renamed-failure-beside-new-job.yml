# A new job that passes does not end the failure of a job that the same push renames and skips.
jobs:
    - {name: extra}
    - {name: detect-a}
    - {name: smoke-a, needs: [detect-a], selected: true}
events:
    - {do: push, touch: ab, break_smoke: true}
    - {do: run}
    - {do: push, rename: smoke-a, add: true}
