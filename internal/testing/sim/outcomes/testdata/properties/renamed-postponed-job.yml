# A workflow's job runs for a change that its condition has skipped, even under a new name.
workflows: true
jobs:
    - {name: test-a}
    - {name: package-a, filter: true, slow: true}
events:
    - {do: push, quick: true}
    - {do: run}
    - {do: push, rename: package-a}
