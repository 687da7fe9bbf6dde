// Package failedstart classifies the attempts that end before any process of their job has run.
//
// Invariant: such an attempt has changed nothing, so its job can always run again. A failure that the commit has caused
// has no Kind. Start reading at Kind.
package failedstart

import (
	"errors"
	"slices"
	"strings"
	"time"
)

// Kind says what has kept an attempt from starting. The state stores these values.
type Kind string

// The kinds.
const (
	Host    Kind = "host"    // the host fails its probe, or is stopping
	Origin  Kind = "origin"  // a plan job cannot reach its repository's git server
	Remote  Kind = "remote"  // another request has found a server down or rate-limited
	Unknown Kind = "unknown" // the cause may be the host, a server or the commit
)

// Waits reports whether the job waits for a server.
func (k Kind) Waits() bool { return k == Origin || k == Remote }

// Valid reports whether k is one of the kinds.
func (k Kind) Valid() bool { return k.Waits() || k == Host || k == Unknown }

const (
	// WaitSetting names the setting that limits the wait for a server.
	WaitSetting = "outage-wait"
	// DefaultWait is the default of WaitSetting.
	DefaultWait = "30m"
	// RetryInterval is how often a server is tried during an outage.
	RetryInterval = 10 * time.Second
)

// ErrOutage marks an error that narwhal's own client has classified: the job waits for the server.
var ErrOutage = errors.New("the server is down")

// outagePhrases come from git, curl, ssh, container engines and Go. Go's "no such host" is not among them, because it
// means that a name server has responded.
var outagePhrases = []string{
	"connection refused", "connection reset", "connection closed", "no route to host", "network is unreachable",
	"failed to connect", "couldn't connect", "unable to connect",

	"could not resolve host", "could not resolve proxy", "failure in name resolution", "server misbehaving",

	"timed out", "i/o timeout", "handshake timeout", "client.timeout", "deadline exceeded", "no response within",
	"operation too slow", "connection timeout",

	"early eof", "unexpected eof", ": eof", "empty reply", "hung up unexpectedly", "non-properly terminated",
	"could not read from remote repository", "error in the pull function", "ssl_error_syscall", "not closed cleanly",
	"transfer closed with",

	"corruption on the remote side", // the server's pack process has failed for any reason
	"info/refs not valid",           // a maintenance page

	"rate limit", "too many requests", "toomanyrequests",

	"internal server error", "bad gateway", "service unavailable", "service temporarily unavailable",
	"gateway timeout", "gateway time-out",
}

// statusPhrases name the HTTP status of an outage, so the rest of the response does not matter.
var statusPhrases = []string{
	"returned error: 429", "returned error: 5", "http status: 5", "tunnel failed, response 5", "received http code 5",
	"500 internal server error", "502 bad gateway", "503 service unavailable", "returned error: 408",
}

// refusalPhrases can accompany one of outagePhrases, although the server is up.
var refusalPhrases = []string{
	"no space left", "permission denied", "not found", "does not appear to be a git repository", "verification failed",
}

// IsOutage reports whether the text of an error says that a server is down or rate-limited. It takes the text because
// git, container engines and other nodes pass on nothing else.
func IsOutage(text string) bool {
	text = strings.ToLower(text)
	has := func(phrase string) bool { return strings.Contains(text, phrase) }

	if slices.ContainsFunc(statusPhrases, has) {
		return true
	}
	return slices.ContainsFunc(outagePhrases, has) && !slices.ContainsFunc(refusalPhrases, has)
}
