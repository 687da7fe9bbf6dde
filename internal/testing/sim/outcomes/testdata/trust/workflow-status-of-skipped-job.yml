# If main's job was skipped, the same job of a pull request reports its result instead.
workflows: true
main: [w-review]
events:
    - {do: push, by: owner}
    - {do: pull_request, by: repoadmin, before: true}
