# A repository's admin may open a shell in a build that triggers another repository, if the cluster's admin has set no limit.
main: [ship]
events:
    - {do: push, by: owner}
    - {do: 'POST /api/v1/jobs/{id}/shell', by: repoadmin}
    - {do: run, by: owner}
