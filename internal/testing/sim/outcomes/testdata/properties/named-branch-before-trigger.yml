# A job that a trigger needs does not package a newer push.
jobs:
    - {name: test-a}
    - {name: package-a, needs: [test-a]}
    - {name: deploy-a, needs: [package-a], trigger: true}
events:
    - {do: push}
    - {do: push}
