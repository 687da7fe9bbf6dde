# A forced replay is a retry, so its user cannot approve the deployment if the environment forbids self-approval.
no_self_approval: true
main: [dmz]
events:
    - {do: push, by: owner}
    - {do: 'POST /api/v1/hooks/{id}/replay', by: developer}
    - {do: run, by: owner}
    - {do: restore, by: owner}
    - {do: 'POST /api/v1/jobs/{id}/approve', by: developer}
