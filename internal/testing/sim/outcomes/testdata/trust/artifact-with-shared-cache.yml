connected: true
issuer: true
main: [after-key, chat-cancel, vault]
events:
    - {do: push, by: owner}
    - {do: push, by: owner}
    - {do: issue_comment, by: pusher}
    - {do: run, by: owner}
