package api

import (
	"net/http"

	"github.com/codepr/narwhal/access"
)

// admitsPublic reports whether a route serves the public repositories to anyone.
func admitsPublic(need access.Requirement) bool { return need.Role == "" && need.Repos }

// addPublicRepos gives a caller access to the public repositories, if the route serves them. A token therefore never
// hides a public repository. It returns a Problem if the caller is anonymous and no repository is public.
func (a *authenticator) addPublicRepos(r *http.Request, need access.Requirement, c *access.Caller) *Problem {
	c.Public, c.PublicVersion = nil, ""
	if !admitsPublic(need) || c.ClusterWide() {
		return nil
	}
	policy, err := a.policies.forRead(r.Context())
	switch {
	case err != nil && c.Authenticated():
		return nil
	case err != nil && a.policies.lastKnown().AnyPublic(a.publicRead):
		return problem(http.StatusServiceUnavailable, CodeNoLeader,
			"cannot check which repositories are public, because %s: try again", errNoPolicy)
	case err != nil:
		return tokenRequired()
	case !c.Authenticated() && !policy.AnyPublic(a.publicRead) && r.Context().Value(fromPageKey) == nil:
		return tokenRequired() // an internal call of a page is not rejected, because the page was admitted
	}
	c.Public = func(repo string) bool { return policy.IsPublic(repo, a.publicRead) }
	c.PublicVersion = policy.PublicDigest()
	return nil
}

func tokenRequired() *Problem {
	return problem(http.StatusUnauthorized, CodeUnauthorized,
		"API token required: send `Authorization: Bearer nwa_…`; "+
			"an admin can create one with `narwhal token create`, and the initial token is in the file "+
			"api-token in each node's data directory")
}

// publicReposChanged reports whether the public repositories may differ from those that the caller of r was given.
// A stream must then end, so that the client reconnects and is authorized again.
func (a *authenticator) publicReposChanged(r *http.Request) bool {
	c := callerOf(r.Context())
	return c.Public != nil && c.PublicVersion != a.policies.lastKnown().PublicDigest()
}
