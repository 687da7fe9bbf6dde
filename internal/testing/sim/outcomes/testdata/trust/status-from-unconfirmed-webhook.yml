# The errored build of a webhook without the recorded ID does not become the status of the branch.
connected: true
events:
    - {do: move, by: owner, repo: acme/downstream}
    - {do: take-over, by: newcomer, repo: acme/downstream}
    - {do: push, by: newcomer, repo: acme/downstream, other: true}
    - {do: tick, by: owner}
    - {do: tick, by: owner}
