# An outage that all hosts share pauses no host, also if it repeats.
events:
    - {do: add-host, by: owner}
    - {do: outage, by: owner, change: git is down}
    - {do: tag, by: developer}
    - {do: outage, by: owner}
    - {do: wait, by: owner}
    - {do: outage, by: owner, change: git is down}
    - {do: push, by: repoadmin}
    - {do: outage, by: owner}
    - {do: wait, by: owner}
    - {do: outage, by: owner, change: git is down}
    - {do: push, by: developer}
    - {do: outage, by: owner}
    - {do: wait, by: owner}
