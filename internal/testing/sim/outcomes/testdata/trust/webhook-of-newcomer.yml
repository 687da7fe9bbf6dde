# A webhook with a shared secret does not build the repository that has taken over the path, or record its ID.
connected: true
events:
    - {do: move, by: owner}
    - {do: take-over, by: newcomer}
    - {do: push, by: newcomer}
    - {do: push, by: newcomer, other: true}
    - {do: run, by: owner}
    - {do: POST /api/v1/builds, by: owner}
    - {do: run, by: owner}
