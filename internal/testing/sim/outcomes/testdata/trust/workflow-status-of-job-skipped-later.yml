# If a pending job of main is skipped, the job of a merge group takes over its status in the same step.
workflows: true
main: [manual, generate, w-deploy]
events:
    - {do: push, by: owner}
    - {do: restore, by: owner}
    - {do: POST /run, by: developer}
    - {do: run, by: owner}
    - {do: 'POST /api/v1/jobs/{id}/approve', by: developer}
    - {do: merge_group, by: developer, before: true}
    - {do: 'POST /jobs/{id}/reject', by: developer, nth: 1}
