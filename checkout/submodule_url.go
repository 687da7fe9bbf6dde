package checkout

import (
	"fmt"
	"net/url"
	"slices"
	"strings"
)

var allProtocols = []string{"https", "ssh", "http", "git", "file"}

// CheckSubmoduleHosts validates a value for Config.SubmoduleHosts.
func CheckSubmoduleHosts(hosts []string) error {
	for _, host := range hosts {
		if !hostPattern.MatchString(host) {
			return fmt.Errorf("%q is %w: want a host or host:port, such as github.com", redact(host), ErrInvalid)
		}
	}
	return nil
}

// submodulePolicy decides where submodules are fetched from. Without it, a .gitmodules file could
// make the node contact any host that it can reach.
type submodulePolicy struct {
	origin    remote // the remote of the top-level repository
	repo      string // the name of the top-level repository
	protocols []string
	hosts     []string // other hosts that the operator allows
}

// remotes returns the remotes to try for a submodule's URL, in order.
func (p submodulePolicy) remotes(raw string) ([]remote, error) {
	sub, err := parseRemote(withoutUser(raw), allProtocols)
	if err != nil {
		return nil, err
	}
	sameHost := sub.authority() == p.origin.authority()
	// A forge's ssh port differs from its HTTP port.
	sameForge := sub.hostname() == p.origin.hostname() && (sub.scheme == "ssh") != (p.origin.scheme == "ssh")
	switch {
	case sameHost && sub.scheme == p.origin.scheme:
		return []remote{sub}, nil
	case !sameHost && !sameForge:
		r, err := p.anonymousRemote(sub)
		return []remote{r}, err
	}
	rewritten, err := parseRemote(p.rewriteToOrigin(sub), p.protocols)
	if err != nil {
		return nil, err
	}
	if sameHost && slices.Contains(p.protocols, sub.scheme) { // the node may have access only by this protocol
		sub.anonymous = sub.isHTTP() // the credentials are for the repository's protocol only
		return []remote{rewritten, sub}, nil
	}
	return []remote{rewritten}, nil
}

// rewriteToOrigin returns the URL of sub's path with the protocol, user and port of the origin.
func (p submodulePolicy) rewriteToOrigin(sub remote) string {
	path := strings.TrimPrefix(sub.path, "/")
	u, err := url.Parse(p.origin.url)
	if err != nil || u.Host == "" { // user@host:path
		return strings.TrimSuffix(p.origin.url, p.origin.path) + path
	}
	// A forge at https://example.com/gitlab has no such prefix in its ssh URLs.
	prefix, found := strings.CutSuffix(repoName(p.origin), "/"+p.repo)
	if found && sub.scheme == "ssh" {
		path = prefix + "/" + path
	}
	u.Path, u.RawPath = "/"+path, ""
	return u.String()
}

// anonymousRemote returns the remote for a submodule on another host, which gets no credentials. An ssh URL becomes
// https, because ssh would offer the node's keys.
func (p submodulePolicy) anonymousRemote(sub remote) (remote, error) {
	if sub.scheme == "file" {
		return remote{}, fmt.Errorf("a path on the node is %w; use a relative URL or one on %s", ErrForbidden, p.origin.host)
	}
	raw, host := sub.url, sub.authority()
	if sub.scheme == "ssh" {
		host = sub.hostname()
		raw = (&url.URL{Scheme: "https", Host: host, Path: "/" + strings.TrimPrefix(sub.path, "/")}).String()
	}
	if !slices.ContainsFunc(p.hosts, func(allowed string) bool { return strings.EqualFold(allowed, host) }) {
		return remote{}, fmt.Errorf("its host %s is not the repository's and is %w; start the nodes with --submodule-host %s",
			host, ErrForbidden, host)
	}
	r, err := parseRemote(raw, p.protocols)
	r.anonymous = true
	return r, err
}

// withoutUser removes a user name without a password from an HTTP URL. Some forges add it to the
// clone URLs that they show.
func withoutUser(raw string) string {
	u, err := url.Parse(raw)
	if err != nil || u.User == nil || u.Scheme != "https" && u.Scheme != "http" {
		return raw
	}
	if _, hasPassword := u.User.Password(); hasPassword {
		return raw
	}
	u.User = nil
	return u.String()
}

// repoName is the remote's path in the form of Commit.Repo.
func repoName(r remote) string { return strings.TrimSuffix(strings.Trim(r.path, "/"), ".git") }
