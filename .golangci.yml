# These linters find mistakes, not matters of taste. layout_test.go checks the project's own
# rules.
version: "2"
linters:
  default: none
  enable:
    - bodyclose   # a response body left open keeps its connection
    - errcheck    # an ignored error
    - errorlint   # == on an error that may be wrapped
    - govet
    - ineffassign
    - staticcheck
    - unused
  settings:
    errcheck:
      exclude-functions:
        # Errors from these calls have no consequence: they are cleanup, or output to the terminal.
        - (io.Closer).Close
        - (*os.File).Close
        - (net.Conn).Close
        - (net.Listener).Close
        - (*google.golang.org/grpc.ClientConn).Close
        - fmt.Fprint
        - fmt.Fprintf
        - fmt.Fprintln
        - os.Remove
        - os.RemoveAll
    staticcheck:
      # ST and QF are style checks.
      checks: ["all", "-ST*", "-QF*"]
  exclusions:
    rules:
      - path: _test\.go
        linters: [bodyclose]
issues:
  max-issues-per-linter: 0
  max-same-issues: 0
