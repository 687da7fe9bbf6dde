package access

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
)

// IsPerson reports whether the caller signed in through a provider, as opposed to presenting an API token.
func (c Caller) IsPerson() bool { return c.PersonID != "" }

// Matches reports whether the caller is the given principal, which has one of these forms:
//
//	deploy-bot            the API token with that name
//	github:alice          the person with that name
//	id:github:583231      the person with that stable ID
//	group:okta:deployers  any person in that group, organisation or team
func (c Caller) Matches(principal string) bool {
	if !c.Authenticated() {
		return false
	}
	switch kind, rest, _ := strings.Cut(principal, ":"); {
	case !c.IsPerson():
		return principal == c.Name
	case kind == "id":
		return rest == c.PersonID
	case kind == "group":
		return slices.Contains(c.Groups, rest)
	}
	return principal == c.Name
}

// RoleOn returns the caller's role on a repository, or "" if it has none. Public read access is not a role.
func (c Caller) RoleOn(repo string) fsm.Role {
	if fsm.Covers(c.Scope, repo) {
		return c.Role
	}
	return ""
}
