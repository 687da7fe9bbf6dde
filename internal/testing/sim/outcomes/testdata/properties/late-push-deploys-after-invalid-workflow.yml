# The invalid file has ended the record of the deployment, and a later push has failed the renamed test.
workflows: true
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true, needs: [test-a], if: '!failure() && !cancelled()'}
events:
    - {do: push, touch: ab}
    - {do: finish}
    - {do: finish, exit: fail}
    - {do: push, rename: test-a}
    - {do: run}
    - {do: push, invalid: true}
    - {do: push}
    - {do: push, id: 16, touch: a, break: true}
    - {do: run, of: 16}
