# The newest push with a result has an invalid workflow when the job fails.
workflows: true
jobs:
    - {name: detect-a}
    - {name: smoke-a, needs: [detect-a], selected: true}
events:
    - {do: push, touch: ab, break_smoke: true}
    - {do: push, invalid: true}
    - {do: push}
