package fsm

import (
	"fmt"
	"path"
	"strings"

	"github.com/bmatcuk/doublestar/v4"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

const groupSuffix = "/**"

// IsGroup reports whether a pattern stands for a group with its subgroups, as "acme/**" does.
func IsGroup(pattern string) bool { return strings.HasSuffix(pattern, groupSuffix) }

// CheckSecretScope returns an error if a secret with this Repo would never reach a job.
func (s *State) CheckSecretScope(scope string) error {
	switch {
	case strings.ContainsAny(strings.TrimSuffix(scope, groupSuffix), "*?[") || scope == groupSuffix:
		return fmt.Errorf("%w: repo %.80q: want a repository such as acme/api, or a group such as acme/**", ErrInvalid, scope)
	case IsGroup(scope) && s.version < stateversion.Order:
		return fmt.Errorf("%w: upgrade all nodes before you set a secret for a group", ErrVersionTooNew)
	}
	return nil
}

// MatchRepo reports whether a repository's name matches a pattern. The syntax is that of
// path.Match, where "*" does not match a slash. In addition, the path element "**" matches any
// number of groups: "acme/**" matches acme/api and acme/backend/api.
func MatchRepo(pattern, repo string) bool {
	if ok, _ := path.Match(pattern, repo); ok || !strings.Contains(pattern, "**") {
		return ok
	}
	if IsGroup(pattern) {
		pattern += "/*" // "acme/**" must not match "acme"
	}
	ok, _ := doublestar.Match(pattern, repo) // a malformed pattern matches nothing
	return ok
}

// SecretScopes returns the values of Secret.Repo that apply to a repository, in order of
// precedence. For acme/backend/api they are that name, "acme/backend/**", "acme/**" and "".
func SecretScopes(repo string) []string {
	scopes := append(make([]string, 0, 4), repo) // enough for most names
	for i := strings.LastIndexByte(repo, '/'); i > 0; i = strings.LastIndexByte(repo[:i], '/') {
		scopes = append(scopes, repo[:i]+groupSuffix)
	}
	return append(scopes, "")
}
