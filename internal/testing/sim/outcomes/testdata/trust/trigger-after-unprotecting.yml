# A repository's admin who unprotects main for a while can change what its triggers send. That is an exception.
main: [ship-any]
events:
    - {do: 'PUT /api/v1/settings/{name}', by: repoadmin, change: default-branch}
    - {do: POST /api/v1/builds, by: repoadmin, before: true}
    - {do: 'PUT /api/v1/settings/{name}', by: repoadmin, change: protected-refs}
    - {do: run, by: owner}
