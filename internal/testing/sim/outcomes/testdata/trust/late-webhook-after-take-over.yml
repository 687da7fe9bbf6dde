# A late webhook does not start a build of the head of the repository that has taken over the path.
connected: true
events:
    - {do: push, by: owner}
    - {do: push, by: owner, other: true}
    - {do: move, by: owner}
    - {do: take-over, by: newcomer}
    - {do: push, by: owner}
