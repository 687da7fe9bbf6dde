# The renamed test is canceled, which must not end the late failure under its old name.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, slow: true}
    - {name: deploy-a, filter: true}
    - {name: test-b}
events:
    - {do: push, touch: ab, break: true}
    - {do: push, rename: test-a, quick: true}
    - {do: push}
    - {do: cancel, job: detect-a, run: true}
    - {do: push, touch: b, quick: true}
