# Only main gets a token that can write, also after the repository's admin has tried to change that. A fork gets none.
app: true
restricted: true
forks: "true"
main: [token]
events:
    - {do: 'PUT /api/v1/settings/{name}', by: repoadmin, change: token-permissions}
    - {do: push, by: pusher, wants: [token]}
    - {do: pull_request, by: forker, wants: [token]}
    - {do: push, by: owner}
    - {do: run, by: owner}
