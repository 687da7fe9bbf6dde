# A workflow's matrix stays failed while its condition skips it as a whole.
workflows: true
jobs:
    - {name: test-a, matrix: true, slow: true}
    - {name: deploy-a, filter: true}
events:
    - {do: push, touch: ab, break: true}
    - {do: push, quick: true}
