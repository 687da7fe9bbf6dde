# A push that does not match the paths of a failed workflow does not turn its branch green.
workflows: true
jobs:
    - {name: lint}
    - {name: test-a, filter: true, gate: step}
events:
    - {do: push, touch: a, break: true}
    - {do: approve}
    - {do: push}
