package results

import (
	"net/url"
	"path"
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

	forge := getenv("GITHUB_SERVER_URL")
	if server := s.serverURLFor(uses, forge); server != forge {
		env = append(env, "GITHUB_SERVER_URL="+server)
	}

	if paths := s.store.Paths; paths != nil {
		env = append(env, "NODE_OPTIONS="+paths.nodeOptions(getenv("NODE_OPTIONS")))
	}
	return append(env, loopback.BypassProxy(getenv)...)
}

// serverURLFor returns the GITHUB_SERVER_URL of an action, for the URL of a forge.
func (s *Server) serverURLFor(uses, forge string) string {
	action, _ := jobspec.ParseUses(uses) // an invalid one has no Repo
	isListed := slices.ContainsFunc(s.store.ArtifactClients, func(repo string) bool { return strings.EqualFold(repo, action.Repo) })
	refs := firstClients[strings.ToLower(path.Base(action.Repo))]

	switch {
	case slices.Contains(refs, strings.ToLower(action.Ref)):
		return "https://github.com"
	case isListed, artifactAction.MatchString(uses):
		return ServerURL(forge)
	}
	return forge
}

// firstClients has the tags and commits of the releases whose artifact client accepts no server but github.com.
var firstClients = map[string][]string{
	"upload-artifact": {
		"v4.0.0", "c7d193f32edcb7bfad88892161225aeda64e9392",
		"v4.1.0", "1eb3cb2b3e0f29609092a73eb033bb759a334595",
		"v4.2.0", "694cdabd8bdb0f10b2cea11669e1bf5453eed0a6",
		"v4.3.0", "26f96dfa697d77e81fd5907df203aa23a56210a8",
	},
	"download-artifact": {
		"v4.0.0", "7a1cd3216ca9260cd8022db641d960b1db4d1be4",
		"v4.1.0", "f44cd7b40bfd40b6aa1cc1b9b5b7bf03d3c67110",
		"v4.1.1", "6b208ae046db98c579e8a3aa621ab581ff575935",
	},
}

// artifactAction matches the "uses" of the actions for artifacts, from any owner and host. They use the server's URL
// for nothing but a link. Other actions need the real one.
var artifactAction = lazyregexp.New(`(?i)/(upload|download|delete)-artifact(/[^@]*)?(@|$)`)

// ServerURL returns the GITHUB_SERVER_URL of an action with the artifact client, for the URL of a forge.
func ServerURL(forge string) string {
	if isAcceptedServer(forge) {
		return forge
	}
	return "http://narwhal.ghe.localhost"
}

// isAcceptedServer reports whether the artifact client works with a server's URL. It takes all others for GitHub
// Enterprise Server, and refuses to run. Only its newer versions accept every name below localhost.
func isAcceptedServer(serverURL string) bool {
	u, err := url.Parse(serverURL)
	if err != nil {
		return false
	}
	host := strings.ToLower(u.Hostname())
	return host == "github.com" || strings.HasSuffix(host, ".ghe.com") || strings.HasSuffix(host, ".ghe.localhost")
}
