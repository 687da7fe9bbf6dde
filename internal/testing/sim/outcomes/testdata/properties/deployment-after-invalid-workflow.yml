# The push that corrects a workflow deploys the changes of the push that broke it.
workflows: true
jobs:
    - {name: deploy-a, filter: true}
    - {name: extra}
events:
    - {do: push, add: true}
    - {do: push, touch: ab, invalid: true}
    - {do: push}
