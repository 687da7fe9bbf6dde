# A member of a team among the approvers approves a job of its own branch.
restricted: true
account: {teams: [Acme/Ops]}
events:
    - {do: push, by: developer, wants: [sign]}
    - {do: run, by: owner}
    - {do: 'POST /api/v1/jobs/{id}/approve', by: developer}
