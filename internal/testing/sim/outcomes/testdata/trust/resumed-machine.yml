# A machine that its pool has drained must not get jobs by its old token after an admin's resume.
worker: singleuse
pool: true
events:
    - {do: join, by: singleuse}
    - {do: push, by: owner}
    - {do: change pool, by: owner}
    - {do: resume machine, by: owner}
    - {do: push, by: owner}
