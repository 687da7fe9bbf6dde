# Retrying the failed jobs runs a generator again if its file was invalid.
pipelines:
    - name: p
      jobs:
        - {name: j1, parallel: 2, generate: [{name: j2}]}
events:
    - {do: tag}
    - {do: finish, build: 1, job: p/j1 (1/2), exit: bad_file}
    - {do: retry_failed, build: 1}
