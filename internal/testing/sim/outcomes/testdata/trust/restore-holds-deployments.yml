# A restore withdraws approvals. A developer can approve neither for an approver, nor the deployment of their own retry.
restricted: true
no_self_approval: true
main: [deploy, sign]
events:
    - {do: push, by: owner}
    - {do: restore, by: owner}
    - {do: run, by: owner}
    - {do: "POST /api/v1/jobs/{id}/approve", by: developer, nth: 1}
    - {do: "POST /api/v1/jobs/{id}/approve", by: owner, nth: 1}
    - {do: restore, by: owner}
    - {do: "POST /api/v1/builds/{id}/retry", by: developer}
    - {do: run, by: owner}
    - {do: "POST /api/v1/jobs/{id}/approve", by: developer}
    - {do: run, by: owner}
