# Only the branch still has the job, so it looks like a test with a secret.
jobs:
    - {name: deploy-a, for: pushes, filter: true, secret: true, late: true}
    - {name: deploy-b}
events:
    - {do: push}
    - {do: push, ref: dev}
    - {do: push, add: true}
    - {do: push, touch: ab}
    - {do: push, ref: dev, add: true}
    - {do: push, remove: deploy-a}
    - {do: push, ref: topic, from: dev}
