# A job whose follow-up plan has selected it only in a retry runs again after its failure.
jobs:
    - {name: package-a}
    - {name: test-b, filter: true}
    - {name: package-b, needs: [test-b], if: always(), strict: true}
events:
    - {do: push}
    - {do: finish, exit: fail}
    - {do: retry}
    - {do: run}
    - {do: retry}
    - {do: finish}
    - {do: finish, exit: fail}
    - {do: push}
