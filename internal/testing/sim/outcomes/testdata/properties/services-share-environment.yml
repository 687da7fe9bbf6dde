# A newer deployment of one service does not block another service.
jobs:
    - {name: deploy-a}
    - {name: deploy-b, for: tags}
events:
    - {do: push}
    - {do: tag, touch: b, back: 2}
