# A renamed job keeps its failure if only its dependency has a path filter.
jobs:
    - {name: package-b, filter: true}
    - {name: deploy-b, needs: [package-b], gate: blocking}
events:
    - {do: push}
    - {do: run}
    - {do: approve}
    - {do: finish, exit: fail}
    - {do: push, rename: deploy-b}
