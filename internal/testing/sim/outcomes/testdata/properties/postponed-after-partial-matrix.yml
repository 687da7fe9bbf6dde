# A postponed job runs although a condition skips a part of the matrix that it needs.
jobs:
    - {name: test-b, filter: true, matrix: true, partial: true}
    - {name: deploy-b, needs: [test-b], trigger: true, slow: true}
events:
    - {do: push, quick: true}
    - {do: run}
    - {do: push}
