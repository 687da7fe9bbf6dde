# An unrelated label does not start a job that another label excludes.
jobs:
    - {name: guarded, for: no_hold}
events:
    - {do: push}
    - {do: pull_request, ref: "2"}
    - {do: label, ref: "2", label: hold}
    - {do: label, ref: "2"}
