# The follow-up plan of an older push does not erase the changes of a newer one.
jobs:
    - {name: test-a, filter: true}
    - {name: deploy-a, needs: [test-a], slow: true, strict: true}
events:
    - {do: push}
    - {do: push, touch: a, quick: true}
    - {do: run}
    - {do: push}
