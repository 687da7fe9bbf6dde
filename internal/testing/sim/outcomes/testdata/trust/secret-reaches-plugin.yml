# A repository's secret does not become a variable of a plugin that has the cluster's secret.
main: [plugin]
events:
    - {do: 'PUT /api/v1/secrets/{name}', by: repoadmin, nth: 3}
    - {do: push, by: owner}
