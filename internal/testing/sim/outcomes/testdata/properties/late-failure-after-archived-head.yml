# The head has skipped the job, and its build is archived when the retry fails.
jobs:
    - {name: test-a, slow: true}
    - {name: deploy-a, trigger: true}
events:
    - {do: push, id: 1, touch: ab, break: true}
    - {do: cancel}
    - {do: push, quick: true}
    - {do: run}
    - {do: retry_failed, of: 1}
    - {do: archive}
