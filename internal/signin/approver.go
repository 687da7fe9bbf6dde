package signin

import (
	"strings"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
)

// IsApprover reports whether an entry of an environment's approvers names the caller. A name from unverifiedLogin still
// matches after the person is named by a verified address.
func IsApprover(s *fsm.State, caller access.Caller, approver string) bool {
	if caller.Matches(normalizeApprover(s, approver)) {
		return true
	}

	name, subject, _ := strings.Cut(caller.PersonID, ":")
	provider, ok := s.SignInProvider(name)
	if !ok || provider.Kind != fsm.SignInOIDC {
		return false
	}
	return strings.HasPrefix(approver, name+":") && strings.HasSuffix(approver, unverifiedLogin("", subject))
}

// normalizeApprover returns an approver in the form that access.Caller.Matches expects. A forge's groups are in lower
// case, as profiles store them, and its teams are groups. OIDC groups are case-sensitive.
func normalizeApprover(s *fsm.State, approver string) string {
	kind, rest, _ := strings.Cut(approver, ":")
	name, group, _ := strings.Cut(rest, ":")
	provider, ok := s.SignInProvider(name)
	if !ok || provider.Kind == fsm.SignInOIDC {
		return approver
	}
	_, isPerson := s.SignInProvider(kind) // a provider can have the name "team"
	if kind == "group" || kind == "team" && !isPerson && hasTeams(provider.Kind) && teamPattern.MatchString(group) {
		return strings.ToLower("group:" + rest)
	}
	return approver
}

// namedGroups returns the groups of a provider that its rules or the approvers of an environment name.
func namedGroups(s *fsm.State, provider *fsm.SignInProvider) map[string]bool {
	named := make(map[string]bool)
	for _, rule := range provider.Allow {
		named[rule.Value] = true
	}
	for repo := range s.Repos() {
		for _, env := range repo.Environments {
			for _, approver := range env.Approvers {
				if group, ok := strings.CutPrefix(normalizeApprover(s, approver), "group:"+provider.Name+":"); ok {
					named[group] = true
				}
			}
		}
	}
	return named
}
