# Main has never had the job.
jobs:
    - {name: deploy-a, for: pushes, filter: true, secret: true}
events:
    - {do: push, touch: ab, invalid: true}
    - {do: push, id: 2, ref: topic, back: 2}
    - {do: cancel}
    - {do: run}
    - {do: push, ref: dev}
    - {do: retry_failed, of: 2}
