# The rollback stops the head's deployment, so the head's smoke test never runs.
jobs:
    - {name: lint}
    - {name: deploy-a}
    - {name: smoke-a, needs: [deploy-a]}
events:
    - {do: push, id: 1}
    - {do: push, touch: a}
    - {do: retry, of: 1, rollback: true}
