package fsm

import (
	"path"
	"strings"

	"github.com/bmatcuk/doublestar/v4"
)

// GroupSuffix ends a pattern for all repositories of a group and its subgroups, as in "acme/**".
const GroupSuffix = "/**"

// sinceSubgroups is the state version from which "**" matches subgroups.
const sinceSubgroups = 6

// MatchRepo reports whether a repository's name matches a pattern. The syntax is that of
// path.Match, where "*" does not match a slash. In addition, the path element "**" matches any
// number of groups: "acme/**" matches acme/api and acme/backend/api.
func MatchRepo(pattern, repo string) bool {
	if ok, _ := path.Match(pattern, repo); ok || !strings.Contains(pattern, "**") {
		return ok
	}
	if strings.HasSuffix(pattern, GroupSuffix) {
		pattern += "/*" // "acme/**" must not match "acme"
	}
	ok, _ := doublestar.Match(pattern, repo) // a malformed pattern matches nothing
	return ok
}

// SecretScopes returns the values of Secret.Repo that apply to a repository, in order of
// precedence. For acme/backend/api they are that name, "acme/backend/**", "acme/**" and "".
func SecretScopes(repo string) []string {
	scopes := []string{repo}
	for i := strings.LastIndexByte(repo, '/'); i > 0; i = strings.LastIndexByte(repo[:i], '/') {
		scopes = append(scopes, repo[:i]+GroupSuffix)
	}
	return append(scopes, "")
}
