# A schedule repeats the failure of a push. The invalid file must not end it.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: nightly-a, for: schedule}
events:
    - {do: push, touch: a, break: true}
    - {do: run}
    - {do: tick}
    - {do: run}
    - {do: push, invalid: true}
    - {do: push}
