# A late failure counts while its job is postponed, even if the head has not started its workflow.
workflows: true
jobs:
    - {name: test-a}
    - {name: test-b, filter: true, matrix: true, slow: true}
events:
    - {do: push, touch: b, break: true}
    - {do: push, quick: true}
    - {do: push, quick: true}
