package checkout

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// gitError is the error of a git process. It contains no secret.
type gitError struct {
	subcommand string
	stderr     string // the first lines of standard error
	kind       error
	remote     *remote // nil if the process did not contact a server
	storedPack bool    // git has stored a pack and then rejected it; see rejected_pack.go
}

func (e *gitError) Error() string {
	return fmt.Sprintf("git %s: %s: %s", e.subcommand, e.kind, e.stderr)
}
func (e *gitError) Unwrap() error { return e.kind }

// foundNothing reports whether git exited with status 1 and no message, which is how git reports a query without a
// result.
func foundNothing(err error) bool {
	gitErr, ok := errors.AsType[*gitError](err)
	return ok && gitErr.stderr == "exit status 1"
}

// classify returns the sentinel error that matches git's error output. The output is in English because git runs
// with LC_ALL=C.
func classify(stderr string) error {
	kinds := []struct {
		kind    error
		phrases []string
	}{
		{ErrTransport, []string{"rate limit", "too many requests", "returned error: 5"}},
		{ErrForbidden, []string{"' not allowed"}},
		{ErrCorrupt, []string{
			"fsck error", "fsck-objects", "invalid sha1", "corrupt", "did not send all necessary objects",
			"pack has bad object", "unresolved deltas", "invalid path", "inflate",
		}},
		{ErrAuth, []string{
			"authentication failed", "could not read username", "could not read password", "permission denied (",
			"returned error: 401", "returned error: 403", "host key verification failed", "not allowed to download",
			"git credentials for", "authorization error",
		}},
		{ErrNotFound, []string{
			"not our ref", "not found", "not be found", "couldn't find remote ref", "cannot find repository",
			"does not appear to be a git repository", "repository not exported", "does not exist",
			"unadvertised object", "returned error: 404",
		}},
	}
	for _, k := range kinds {
		if containsAny(stderr, k.phrases...) {
			return k.kind
		}
	}
	return ErrTransport
}

// containsAny reports whether text contains any of the phrases, ignoring case. The phrases must be in lower case.
func containsAny(text string, phrases ...string) bool {
	lower := strings.ToLower(text)
	return slices.ContainsFunc(phrases, func(w string) bool { return strings.Contains(lower, w) })
}

// hint tells the user how to correct the failure. It returns "" if a retry can succeed.
func (e *gitError) hint() string {
	switch {
	case e.storedPack, containsAny(e.stderr, "fsck error"):
		return "the history contains an object that is unsafe to check out; find it with \"git fsck\" and remove it"
	case e.remote == nil:
		return ""
	case containsAny(e.stderr, "host identification has changed", "you have requested strict checking"):
		return "the server's host key is not the expected one; if that is correct, " +
			"store the new key with `narwhal repo set --host-keys-file`"
	case errors.Is(e.kind, ErrForbidden):
		return "add the protocol to the setting allow-protocol or to --allow-protocol"
	case e.remote.hasAbsoluteSSHPath() && containsAny(e.stderr, "does not appear to be a git repository"):
		inHome := strings.TrimSuffix(e.remote.url, e.remote.path) + "/~" + e.remote.path
		return "check the URL " + e.remote.url + "; if its path starts at the user's home directory, use " + inHome
	case errors.Is(e.kind, ErrAuth), errors.Is(e.kind, ErrNotFound):
		return "check the URL " + e.remote.url + "; " + e.remote.accessHint()
	case containsAny(e.stderr, "certificate verification failed", "ssl certificate problem", "problem with the ssl ca cert"):
		return "add the server's CA certificate with `narwhal config set ca-bundle`, " +
			"or set SSL_CERT_FILE in the node's environment"
	}
	return ""
}

func (r remote) hasAbsoluteSSHPath() bool {
	return strings.HasPrefix(r.url, "ssh://") && strings.HasSuffix(r.url, r.path) && !strings.HasPrefix(r.path, "/~")
}

// accessHint explains how a node gets access to the remote.
func (r remote) accessHint() string {
	switch {
	case r.anonymous && r.superproject == "":
		return "it was fetched without credentials"
	case r.anonymous:
		return "a submodule on another host or protocol is fetched without credentials, so it must be public"
	case r.superproject != "" && r.isHTTP():
		return "check the URLs in .gitmodules and .lfsconfig; the token for " + r.superproject + " needs read access to them"
	case r.scheme == "ssh":
		return "the repository's deploy key (`narwhal repo set --deploy-key`) needs read access; without one, " +
			"the node's user needs the host in known_hosts and an ssh key with read access"
	case r.isHTTP():
		return "a private repository needs a token with read access, from `narwhal repo set --credentials-file` or " +
			"in --git-credentials-file on every node"
	}
	return "the node's user needs read access"
}

// permanentError is an error that a retry cannot fix. The runner does not retry the job.
type permanentError struct{ error }

func (e permanentError) Unwrap() error { return e.error }

// Permanent implements the runner's check for errors that are not retried.
func (permanentError) Permanent() bool { return true }

// These errors report a missing commit that a retry may find, so they are never permanent.
var (
	errNotYetPublished = errors.New("the forge may not have published the pull request's ref yet")
	errNoPrerequisite  = fmt.Errorf("%w on this node", ErrNotFound)
)

// markPermanent wraps err in a permanentError if a retry cannot succeed. For a git error, it also appends a hint on
// how to correct the failure.
func markPermanent(err error) error {
	if _, marked := errors.AsType[permanentError](err); marked ||
		errors.Is(err, errNotYetPublished) || errors.Is(err, errNoPrerequisite) {
		return err
	}
	if gitErr, ok := errors.AsType[*gitError](err); ok {
		if hint := gitErr.hint(); hint != "" {
			return permanentError{fmt.Errorf("%w (%s)", err, hint)}
		}
		return err
	}
	for _, kind := range []error{ErrInvalid, ErrForbidden, ErrNotFound, ErrAuth, ErrNoLFS, ErrConflict} {
		if errors.Is(err, kind) {
			return permanentError{err}
		}
	}
	return err
}
