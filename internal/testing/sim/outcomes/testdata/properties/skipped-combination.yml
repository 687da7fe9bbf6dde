# One skipped combination does not skip the jobs that need the matrix.
jobs:
    - {name: test-a, matrix: true, partial: true}
    - {name: package-a, needs: [test-a]}
events:
    - {do: push}
