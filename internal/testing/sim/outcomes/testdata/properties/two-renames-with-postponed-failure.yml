# A job that an earlier push has renamed does not end the failure of one that is renamed and postponed.
workflows: true
jobs:
    - {name: test-a, slow: true}
    - {name: deploy-a, filter: true}
events:
    - {do: push, touch: a, break: true}
    - {do: push, rename: deploy-a, quick: true}
    - {do: push, rename: test-a, quick: true}
