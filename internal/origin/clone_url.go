package origin

import (
	"net"
	"net/url"
	"slices"
	"strings"
)

// Normalize converts the forms of a clone URL that people copy to the form that builds use. It does not validate the
// result.
//
// An absolute path becomes a file URL, and user@host:path becomes an SSH URL. A relative path in that form starts at
// the user's home directory, except on a forge. A user name without a password is removed from
// an HTTP URL.
func Normalize(raw string) string {
	raw = strings.TrimRight(strings.TrimSpace(raw), "/")
	if strings.HasPrefix(raw, "/") {
		return (&url.URL{Scheme: "file", Path: raw}).String()
	}
	if strings.Contains(raw, "://") {
		u, err := url.Parse(raw)
		if err != nil || u.User == nil || u.Scheme == "ssh" {
			return raw
		}
		if _, hasPassword := u.User.Password(); !hasPassword {
			u.User = nil
		}
		return u.String()
	}
	host, path, found := strings.Cut(raw, ":")
	switch {
	case !found || strings.Contains(host, "/") || strings.HasPrefix(path, ":"):
		return raw
	case strings.HasPrefix(path, "/"):
		return "ssh://" + host + path
	case isForgeLogin(host) || strings.HasPrefix(path, "~"):
		return "ssh://" + host + "/" + path
	}
	return "ssh://" + host + "/~/" + path
}

// forgeUsers lists the SSH users of forges. Some packages of a forge name the user after it.
var forgeUsers = []string{"git", "gitea", "forgejo", "gitlab", "gogs"}

// isForgeLogin reports whether user@host belongs to a forge. GitHub also has users for organizations and enterprises.
func isForgeLogin(login string) bool {
	user, host, hasUser := strings.Cut(strings.ToLower(login), "@")
	isPublicForge := publicForges[host] != "" || strings.HasSuffix(host, ".ghe.com")
	return hasUser && (isPublicForge || slices.Contains(forgeUsers, user))
}

// RepoName derives a repository's name from a normalized clone URL. The name is the path without ".git". For a local
// directory, it is the last two elements of the path.
func RepoName(cloneURL string) string {
	u, err := url.Parse(cloneURL)
	if err != nil {
		return ""
	}
	path := strings.Trim(strings.TrimSuffix(strings.TrimPrefix(u.Path, "/~/"), ".git"), "/")
	if parts := strings.Split(path, "/"); u.Scheme == "file" && len(parts) > 2 {
		return strings.Join(parts[len(parts)-2:], "/")
	}
	return path
}

// publicForges maps the hosts of public forges to their kinds.
var publicForges = map[string]string{
	"github.com": "github", "gitlab.com": "gitlab", "codeberg.org": "gitea", "gitea.com": "gitea",
}

// Forge returns the kind of forge that serves a clone URL, or "" if the host is not a public forge.
func Forge(cloneURL string) string { return publicForges[parse(cloneURL).host] }

// Same reports whether two clone URLs refer to the same repository, possibly with different protocols. repo is the
// repository's path at its forge.
func Same(a, b, repo string) bool {
	return parse(a).matches(parse(b), repo) || parse(b).matches(parse(a), repo)
}

// IsLoopback reports whether the host of a URL is localhost or a loopback address.
func IsLoopback(address string) bool {
	host := parse(address).host
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}
