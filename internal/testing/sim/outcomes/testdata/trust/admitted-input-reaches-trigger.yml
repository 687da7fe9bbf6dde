# If a repository's admin admits another repository's triggers, their inputs reach the builds that main triggers.
main: [ship-any]
events:
    - {do: 'PUT /api/v1/settings/{name}', by: repoadmin, change: allow-triggers-from}
    - {do: push, by: otheradmin, wants: [ship-app]}
    - {do: run, by: owner}
