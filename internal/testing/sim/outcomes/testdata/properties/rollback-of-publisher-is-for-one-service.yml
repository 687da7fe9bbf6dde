# The rollback repeats only a job that publishes without an environment. The next build deploys another service.
jobs:
    - {name: test-a}
    - {name: deploy-a, for: pushes, secret: true}
    - {name: deploy-b, for: run}
events:
    - {do: push, id: 1}
    - {do: run}
    - {do: push, touch: ab}
    - {do: run}
    - {do: retry, of: 1, job: deploy-a, rollback: true}
