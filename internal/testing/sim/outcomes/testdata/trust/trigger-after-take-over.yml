# A trigger does not build the repository that has taken over the path.
connected: true
main: [ship]
events:
    - {do: move, by: owner, repo: acme/downstream}
    - {do: take-over, by: newcomer, repo: acme/downstream}
    - {do: push, by: owner}
    - {do: run, by: owner}
