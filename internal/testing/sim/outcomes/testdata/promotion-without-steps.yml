# A job that would skip all its steps misses no deployment after a refused one.
pipelines:
    - jobs:
        - {name: j1, environment: staging}
        - {name: j2, needs: [{job: j1}], step_if: {input: true}, reads: j1, environment: production}
events:
    - {do: pull_request}
    - {do: tag}
