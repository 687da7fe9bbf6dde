# A job stays failed while a condition skips it under its new name.
workflows: true
jobs:
    - {name: test-a, slow: true}
    - {name: deploy-a, filter: true}
events:
    - {do: push, touch: a, break: true}
    - {do: push, rename: test-a, quick: true}
