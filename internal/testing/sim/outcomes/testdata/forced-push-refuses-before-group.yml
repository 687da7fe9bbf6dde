# A forced push refuses an older deployment before its own job enters the group.
pipelines:
    - group: {cancel: true}
      jobs:
        - {name: j4, environment: staging}
events:
    - {do: push}
    - {do: push}
    - {do: pull_request, ref: "2"}
    - {do: pull_request, ref: "2", back: 2}
