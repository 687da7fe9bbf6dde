# Jobs that a rollback releases replace each other before one starts.
pipelines:
    - jobs:
        - {name: j1, matrix: 2, trigger: true}
downstream:
    - jobs:
        - {name: j2, needs: [{job: j1}], when: [{status: always}], group: {name: "2", cancel: true}}
        - {name: j1, environment: staging}
events:
    - {do: push}
    - {do: push}
    - {do: retry, build: 4}
    - {do: push}
    - {do: retry, rollback: true, build: 12}
