# A later push has failed the renamed test before the second push decides on its deployment.
jobs:
    - {name: detect-a}
    - {name: test-a, needs: [detect-a], selected: true}
    - {name: deploy-a, filter: true, needs: [test-a], if: '!failure() && !cancelled()'}
events:
    - {do: push, touch: ab}
    - {do: finish}
    - {do: finish, exit: fail}
    - {do: push, rename: test-a}
    - {do: push, id: 23, touch: a, break: true}
    - {do: run, of: 23}
