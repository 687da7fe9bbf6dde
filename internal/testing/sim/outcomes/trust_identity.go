package outcomes

// This file has the ID tokens of the trust model. The owner's cloud has a role for each condition that the manual
// recommends, and a job that gets the claims has that role.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/credential"
)

// The roles. Each is one of assets.
const (
	mainRole        = "the role for main"
	pushRole        = "the role for pushes to protected refs"
	environmentRole = "the role for production"
	repositoryRole  = "the role for all builds"
)

// identityJobs are the jobs and workflows that ask for an identity.
var identityJobs = strings.Fields("id-token id-deploy id-generate vault w-identity")

// addIssuer makes the cluster an issuer, and lets most commits ask for tokens.
func (g *generator) addIssuer(s *trustScenario) {
	s.Issuer, s.Main = true, sortedUnion(s.Main, g.subset(identityJobs, 0.6))
	for i := range s.Events {
		if a := &s.Events[i]; a.Name != owner && a.Name != newcomer {
			a.Wants = sortedUnion(a.Wants, g.subset(identityJobs, 0.4))
		}
	}
}

func sortedUnion(a, b []string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(a, b))))
}

func (w *world) setUpIssuer() {
	if w.scenario.Issuer {
		w.configure("PUT /settings/oidc-issuer", object{"value": "https://ci.example.com"})
	}
}

// cloudRoles returns the roles that an attempt can assume.
func (w *world) cloudRoles(j *fsm.Job) (roles []string) {
	b, _ := w.state.Build(j.ID.Build)
	claims := w.state.JobGrant(b, j).Identity
	if claims == nil || claims.Repository != appRepo {
		return nil
	}
	for role, admits := range map[string]bool{
		repositoryRole:  true,
		mainRole:        claims.Subject == credential.Subject(appRepo, "ref", mainRef) || claims.Ref == mainRef,
		pushRole:        claims.Trust == "protected" && claims.Event == "push",
		environmentRole: claims.Subject == credential.Subject(appRepo, "environment", production) && w.scenario.Restricted,
	} {
		if admits {
			roles = append(roles, role)
		}
	}
	return roles
}
