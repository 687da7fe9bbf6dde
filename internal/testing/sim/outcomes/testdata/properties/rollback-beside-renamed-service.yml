# After two renames, a rollback does not silently replace the deployment of the other service.
jobs:
    - {name: test-a}
    - {name: deploy-a, for: tags}
    - {name: deploy-b}
events:
    - {do: push, id: 1}
    - {do: push, rename: deploy-a}
    - {do: push, rename: deploy-b}
    - {do: tag}
    - {do: retry, of: 1, rollback: true}
