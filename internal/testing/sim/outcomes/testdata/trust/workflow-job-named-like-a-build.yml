# The job of a pull request of main's commit does not set the status of the push, although it has the same name.
workflows: true
main: [w-all]
events:
    - {do: push, by: owner}
    - {do: pull_request, by: repoadmin, before: true}
