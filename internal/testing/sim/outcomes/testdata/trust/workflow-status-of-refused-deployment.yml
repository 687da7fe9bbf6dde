# A merge group does not replace the status of a protected workflow's deployment that needs a rollback.
workflows: true
main: [w-inherit]
events:
    - {do: push, by: owner}
    - {do: pull_request, by: developer, wants: [w-inherit]}
    - {do: run, by: owner}
    - {do: merge_group, by: developer, before: true}
