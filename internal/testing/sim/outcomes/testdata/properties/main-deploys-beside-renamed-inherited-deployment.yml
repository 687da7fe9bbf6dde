# The deployment of main must wait for the inherited one, although the branch has renamed the job.
workflows: true
jobs:
    - {name: detect-a}
    - {name: deploy-a, for: pushes, filter: true, needs: [detect-a]}
events:
    - {do: push}
    - {do: pull_request, ref: "2", touch: ab}
    - {do: push, from: "2"}
    - {do: push, ref: topic, rename: deploy-a, back: 1}
    - {do: finish}
