// Package origin decides whether an API request may use a clone URL for a repository.
//
// Invariant: once the cluster knows a repository, only a signed webhook from a forge can give it a clone URL on
// another server. An API request can choose the clone URL only for a new repository.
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
	// ExistingRepoOnly is true if the sender may build only repositories that the cluster already knows, and may not create
	// one with this clone URL.
	ExistingRepoOnly bool
}

// Check returns an error that wraps ErrMismatch if a request may not build c from c.CloneURL.
//
// For a repository that a user has added, the URL must have the same host and path as the recorded one.
// For another known repository, the URL must have the same host and path as the URL in one of the repository's webhooks.
// If there has been no webhook, it must match the URL of the repository's first build. A new repository can have any
// URL, except a URL that a webhook has reported for another repository.
//
// There is one exception. If a repository's only URL is a local directory, a request with the cluster's admin token
// may use a different local directory. The admin token is stored on the nodes, so its holder already has access to
// their files.
func Check(s *fsm.State, c fsm.Commit, sender Sender) error {
	requested := parse(c.CloneURL)
	matches := func(urls string) bool { return requested.matches(parse(urls), c.Repo) }
	urls := knownURLs(s, c)
	switch {
	case slices.ContainsFunc(urls, matches):
		return nil
	case sender.Token == fsm.ByAdmin && addedURL(s, c.Repo) == "" && len(urls) == 1 && requested.scheme == "file" && parse(urls[0]).scheme == "file":
		return nil
	case len(urls) > 0:
		return fmt.Errorf("%w: %s is at %s, not at %.200q; use that host and path",
			ErrMismatch, c.Repo, strings.Join(urls, " and "), c.CloneURL)
	case sender.ExistingRepoOnly:
		return NameMismatchError(c)
	}
	for r := range s.Repos() {
		if HasTrustedURL(r) && requested.matches(parse(r.CloneURL), r.Name) {
			return fmt.Errorf("%w: %.200q is the URL of %s; use that name", ErrMismatch, c.CloneURL, r.Name)
		}
	}
	for r := range s.Remotes() {
		if r.Forge != "" && requested.matches(parse(r.CloneURL), r.Repo) {
			return fmt.Errorf("%w: %.200q is the URL of %s; use that name", ErrMismatch, c.CloneURL, r.Repo)
		}
	}
	return nil
}

// HasTrustedURL reports whether an admin or a forge's webhook has supplied the repository's clone URL. A developer can
// supply any other.
func HasTrustedURL(r *fsm.Repo) bool { return r.CloneURL != "" && (r.AddedBy != "" || r.Forge != "") }

// NameMismatchError returns the error for a new repository whose clone URL is rejected because its path differs from
// the repository's name.
func NameMismatchError(c fsm.Commit) error {
	return fmt.Errorf("%w: the path of %.200q is not %s; correct it, or start the first build with a token "+
		"for all repositories", ErrMismatch, c.CloneURL, c.Repo)
}

// PathMatchesRepo reports whether the path of c.CloneURL equals the repository's name, ignoring case and a ".git" suffix.
func PathMatchesRepo(c fsm.Commit) bool {
	return strings.EqualFold(strings.TrimSuffix(parse(c.CloneURL).path, ".git"), c.Repo)
}

// knownURLs returns the clone URLs that the state records for c's repository. Repository names are compared
// case-insensitively, as on the forges. It returns as soon as it finds a trusted URL that equals c.CloneURL, so that
// a typical request does not scan the whole build history.
func knownURLs(s *fsm.State, c fsm.Commit) []string {
	if added := addedURL(s, c.Repo); added != "" {
		return []string{added}
	}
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
		// Builds are visited newest first. If no webhook for the repository is newer than this build, its URL has
		// already passed Check. Retries do not count, because they reuse an old URL without calling Check.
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

// addedURL returns the clone URL of a repository that a user has added, or "".
func addedURL(s *fsm.State, repo string) string {
	for r := range s.Repos() {
		if r.AddedBy != "" && strings.EqualFold(r.Name, repo) {
			return r.CloneURL
		}
	}
	return ""
}

// remoteURLs returns the clone URLs of the repository's record and remotes, which are kept after its builds are
// pruned. fromForges holds the URLs that a forge reported, and others holds the rest.
func remoteURLs(s *fsm.State, repo string) (fromForges, others []string) {
	for r := range s.Repos() {
		switch {
		case !strings.EqualFold(r.Name, repo) || r.CloneURL == "":
		case r.Forge != "":
			fromForges = append(fromForges, r.CloneURL)
		default:
			others = append(others, r.CloneURL)
		}
	}
	for r := range s.Remotes() {
		switch {
		case slices.Contains(fromForges, r.CloneURL) || slices.Contains(others, r.CloneURL):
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
	path         string // no surrounding slashes; ".git" is removed, except in file URLs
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
	if l.path = strings.Trim(u.Path, "/"); l.scheme != "file" { // file URLs keep ".git": api and api.git are different directories
		l.path = strings.TrimSuffix(strings.ToLower(l.path), ".git")
	}
	return l
}

// matches reports whether l and known refer to the same repository. repo is the repository's name.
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
