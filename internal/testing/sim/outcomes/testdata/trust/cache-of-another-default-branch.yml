# Under the cluster's limit, main does not restore the caches of a default branch that the repository's admin has chosen.
restricted: true
main: [publish]
events:
    - {do: PATCH /api/v1/settings, by: repoadmin, change: default-branch}
    - {do: push, by: repoadmin}
    - {do: run, by: owner}
    - {do: push, by: owner}
    - {do: 'PUT /api/v1/settings/{name}', by: repoadmin, change: protected-refs}
    - {do: run, by: owner}
