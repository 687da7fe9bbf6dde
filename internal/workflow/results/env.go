package results

import (
	"net/url"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/job/loopback"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Env returns the variables that direct an action to the server. getenv reads the action's other variables.
func (s *Server) Env(uses string, getenv func(string) string) []string {
	env := []string{
		"ACTIONS_RUNTIME_TOKEN=" + s.token, "ACTIONS_RUNTIME_URL=" + s.url, "ACTIONS_RESULTS_URL=" + s.url,
		"ACTIONS_CACHE_URL=" + s.url, "ACTIONS_CACHE_SERVICE_V2=true",
	}
	if forge := getenv("GITHUB_SERVER_URL"); s.hasArtifactClient(uses) && ServerURL(forge) != forge {
		env = append(env, "GITHUB_SERVER_URL="+ServerURL(forge))
	}
	if paths := s.store.Paths; paths != nil {
		env = append(env, "NODE_OPTIONS="+paths.nodeOptions(getenv("NODE_OPTIONS")))
	}
	return append(env, loopback.BypassProxy(getenv)...)
}

func (s *Server) hasArtifactClient(uses string) bool {
	action, _ := jobspec.ParseUses(uses) // an invalid one has no Repo
	isListed := slices.ContainsFunc(s.store.ArtifactClients, func(repo string) bool { return strings.EqualFold(repo, action.Repo) })
	return isListed || artifactAction.MatchString(uses)
}

// artifactAction matches the "uses" of the actions for artifacts, from any owner and host. They use the server's URL
// for nothing but a link. Other actions need the real one.
var artifactAction = lazyregexp.New(`(?i)/(upload|download|delete)-artifact(/[^@]*)?(@|$)`)

// ServerURL returns the GITHUB_SERVER_URL of an action with the artifact client, for the URL of a forge.
func ServerURL(forge string) string {
	if isAcceptedServer(forge) {
		return forge
	}
	return "http://narwhal.localhost"
}

// isAcceptedServer reports whether the artifact client works with a server's URL. It takes all others for GitHub
// Enterprise Server, and refuses to run.
func isAcceptedServer(serverURL string) bool {
	u, err := url.Parse(serverURL)
	if err != nil {
		return false
	}
	host := strings.ToLower(u.Hostname())
	return host == "github.com" || strings.HasSuffix(host, ".ghe.com") || strings.HasSuffix(host, ".localhost")
}
