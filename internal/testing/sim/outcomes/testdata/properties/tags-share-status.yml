# One service's tag does not replace the failure of another's on the same commit.
workflows: true
jobs:
    - {name: deploy-a, for: tags}
    - {name: deploy-b, for: tags}
events:
    - {do: push}
    - {do: tag, touch: b}
    - {do: finish, exit: fail}
    - {do: tag}
