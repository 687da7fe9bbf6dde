# A repository's admin cannot lift the cluster's limit on shells by unprotecting main for a while.
restricted: true
main: [publish]
events:
    - {do: PATCH /api/v1/settings, by: repoadmin, change: default-branch}
    - {do: push, by: owner}
    - {do: 'POST /api/v1/jobs/{id}/shell', by: repoadmin}
    - {do: 'PUT /api/v1/settings/{name}', by: repoadmin, change: protected-refs}
    - {do: run, by: owner}
