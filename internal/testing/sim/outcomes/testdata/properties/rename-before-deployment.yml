# A deployment that has not run yet still runs after it is renamed.
jobs:
    - {name: test-a, group: true, cancel: true}
    - {name: deploy-a, filter: true, needs: [test-a]}
events:
    - {do: push}
    - {do: push, rename: deploy-a}
