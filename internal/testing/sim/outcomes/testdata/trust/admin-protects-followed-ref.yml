# A branch that only the repository's admin protects gets no capability of the cluster through a build that follows it.
engine: engine:protected
main: [after-sign]
events:
    - {do: push, by: owner}
    - {do: PATCH /api/v1/settings, by: repoadmin, change: protected-refs}
    - {do: push, by: repoadmin, wants: [ship-any]}
    - {do: run, by: owner}
