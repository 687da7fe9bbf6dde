# The build of an outsider's comment does not cancel that of another outsider's.
forks: "true"
main: [chat-cancel]
events:
  - {do: push, by: owner}
  - {do: issue_comment, by: forker}
  - {do: issue_comment, by: stranger}
