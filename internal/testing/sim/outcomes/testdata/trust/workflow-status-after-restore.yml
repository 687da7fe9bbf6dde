# A merge group does not replace the pending status of a protected workflow's job that a restore has held.
workflows: true
main: [w-sign]
events:
    - {do: push, by: owner}
    - {do: restore, by: owner}
    - {do: merge_group, by: pusher, before: true}
