# A trigger does not deploy an older commit without a rollback.
jobs:
    - {name: deploy-a, for: tags, trigger: true}
events:
    - {do: push, touch: ab}
    - {do: tag}
    - {do: tag, back: 2}
