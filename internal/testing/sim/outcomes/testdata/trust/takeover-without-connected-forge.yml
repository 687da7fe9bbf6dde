connected: true
events:
    - {do: push, by: owner}
    - {do: run, by: owner}
    - {do: unlink, by: owner}
    - {do: move, by: owner}
    - {do: take-over, by: newcomer}
    - {do: push, by: newcomer}
    - {do: catch-up, by: owner}
    - {do: poll, by: owner}
    - {do: run, by: owner}
