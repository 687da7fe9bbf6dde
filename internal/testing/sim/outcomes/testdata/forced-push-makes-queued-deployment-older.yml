# A queued deployment is refused once a forced push has replaced its commit.
pipelines:
    - name: p
      group: {name: "2"}
      jobs:
        - {name: j1, environment: staging}
events:
    - {do: tag}
    - {do: pull_request, ref: "2"}
    - {do: pull_request, ref: "2", back: 2}
