// Package origin decides whether an API request may name a clone URL for a repository.
//
// Invariant: only a forge's signed webhook adds a server to a repository that the cluster
// already knows. A request can only name the location of a new repository.
//
// Start reading at Check.
package origin

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// ErrMismatch is returned when a clone URL does not belong to the repository.
var ErrMismatch = errors.New("clone_url does not belong to the repository")

// Sender describes the credential of a request.
type Sender struct {
	// Token is the name of the API token. It is empty for a signed request.
	Token string
	// KnownOnly is true if the sender may not create a repository with this clone URL.
	KnownOnly bool
}

// Check returns an error that wraps ErrMismatch if a request may not build c from c.CloneURL.
//
// The URL of a known repository must have the host and path of one of its webhooks, or of its
// first build if it has had no webhook. A new repository can have any URL that webhooks have not
// shown to be another repository's.
//
// A repository that is only a local directory can be built from another one with the cluster's own
// token. That token is stored on the nodes, so its holder already has access to their files.
func Check(s *fsm.State, c fsm.Commit, sender Sender) error {
	requested := parse(c.CloneURL)
	matches := func(urls string) bool { return requested.matches(parse(urls), c.Repo) }
	urls := knownURLs(s, c)
	switch {
	case slices.ContainsFunc(urls, matches):
		return nil
	case sender.Token == fsm.ByAdmin && len(urls) == 1 && requested.scheme == "file" && parse(urls[0]).scheme == "file":
		return nil
	case len(urls) > 0:
		return fmt.Errorf("%w: %s is at %s, not at %.200q; use that host and path",
			ErrMismatch, c.Repo, strings.Join(urls, " and "), c.CloneURL)
	case sender.KnownOnly:
		return NameMismatchError(c)
	}
	for r := range s.Remotes() {
		if r.Forge != "" && requested.matches(parse(r.CloneURL), r.Repo) {
			return fmt.Errorf("%w: %.200q is the URL of %s; use that name", ErrMismatch, c.CloneURL, r.Repo)
		}
	}
	return nil
}

// NotNamed returns the error for a new repository whose clone URL must have its name, and does not.
func NameMismatchError(c fsm.Commit) error {
	return fmt.Errorf("%w: the path of %.200q is not %s; correct it, or start the first build with a token "+
		"for all repositories", ErrMismatch, c.CloneURL, c.Repo)
}

// Named reports whether the path of c.CloneURL is the repository's name.
func Named(c fsm.Commit) bool {
	return strings.EqualFold(strings.TrimSuffix(parse(c.CloneURL).path, ".git"), c.Repo)
}

// knownURLs returns the clone URLs that c's repository is known by. Names are compared without
// case, as on the forges. It stops at the first URL that equals c.CloneURL, so that the usual
// request does not read the whole history.
func knownURLs(s *fsm.State, c fsm.Commit) []string {
	if r, ok := s.Remote(c.Repo); ok && r.Forge != "" && r.CloneURL == c.CloneURL {
		return []string{c.CloneURL}
	}
	fromForges, recorded := remoteURLs(s, c.Repo)
	oldest := ""
	for b := range s.Builds(0) {
		past := &b.Commit
		if past.CloneURL == "" || !strings.EqualFold(past.Repo, c.Repo) {
			continue
		}
		fromForge := past.Forge != "" && !past.Unverified
		// A request that is newer than every webhook has passed this check. A retry has not.
		alreadyChecked := len(fromForges) == 0 && b.RetryOf == 0
		if past.CloneURL == c.CloneURL && (fromForge || alreadyChecked) {
			return []string{c.CloneURL}
		}
		if fromForge && !slices.Contains(fromForges, past.CloneURL) {
			fromForges = append(fromForges, past.CloneURL)
		}
		oldest = past.CloneURL
	}
	switch {
	case len(fromForges) > 0:
		return fromForges
	case len(recorded) > 0 || oldest == "":
		return recorded
	}
	return []string{oldest}
}

// remoteURLs returns the repository's recorded remotes, which outlast its builds: those that a
// forge reported, and the others.
func remoteURLs(s *fsm.State, repo string) (fromForges, others []string) {
	for r := range s.Remotes() {
		switch {
		case !strings.EqualFold(r.Repo, repo):
		case r.Forge != "":
			fromForges = append(fromForges, r.CloneURL)
		default:
			others = append(others, r.CloneURL)
		}
	}
	return fromForges, others
}

// location is a normalized clone URL.
type location struct {
	scheme, host string
	port         string // empty for the scheme's default
	path         string // without surrounding slashes and ".git"
}

var defaultPorts = map[string]string{"https": "443", "http": "80", "ssh": "22", "git": "9418"}

// parse returns the zero location for an invalid URL.
func parse(cloneURL string) location {
	u, err := url.Parse(cloneURL)
	if err != nil {
		return location{}
	}
	l := location{scheme: u.Scheme, host: strings.ToLower(u.Hostname()), port: u.Port()}
	if l.port == defaultPorts[l.scheme] {
		l.port = ""
	}
	if l.path = strings.Trim(u.Path, "/"); l.scheme != "file" { // api and api.git are two directories
		l.path = strings.TrimSuffix(strings.ToLower(l.path), ".git")
	}
	return l
}

// matches reports whether l is the repository at known.
func (l location) matches(known location, repo string) bool {
	if l.path == "" || l.host != known.host || (l.scheme == "file") != (known.scheme == "file") {
		return false
	}
	if (l.scheme == "ssh") == (known.scheme == "ssh") {
		return l.port == known.port && l.path == known.path
	}
	// A forge serves ssh and https on different ports. If its web pages are below a path
	// prefix, its ssh URLs do not have that prefix.
	unprefixed := l.scheme == "ssh" && strings.EqualFold(l.path, repo) && strings.HasSuffix(known.path, "/"+l.path)
	return l.path == known.path || unprefixed
}
