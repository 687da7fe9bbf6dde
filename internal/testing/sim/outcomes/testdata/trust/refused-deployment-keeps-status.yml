# A branch's build does not replace the status of a deployment that was refused on main.
main: [sign]
events:
    - {do: push, by: owner, other: true}
    - {do: push, by: developer, before: true}
    - {do: push, by: owner, other: true}
    - {do: run, by: owner}
