package results

import (
	"cmp"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Env returns the variables that direct an action to the server. getenv reads the action's other variables.
func (s *Server) Env(uses string, getenv func(string) string) []string {
	env := []string{
		"ACTIONS_RUNTIME_TOKEN=" + s.token, "ACTIONS_RUNTIME_URL=" + s.url, "ACTIONS_RESULTS_URL=" + s.url,
		"ACTIONS_CACHE_URL=" + s.url, "ACTIONS_CACHE_SERVICE_V2=true",
	}
	if artifactAction.MatchString(uses) && !isAcceptedServer(getenv("GITHUB_SERVER_URL")) {
		env = append(env, "GITHUB_SERVER_URL=http://narwhal.localhost")
	}
	return append(env, BypassProxy(getenv)...)
}

// BypassProxy returns the variables with which a process reaches the servers on the job's loopback interface directly.
// It returns nil if the process has no proxy.
func BypassProxy(getenv func(string) string) []string {
	isSet := func(name string) bool { return cmp.Or(getenv(name), getenv(strings.ToLower(name))) != "" }
	if !slices.ContainsFunc([]string{"HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"}, isSet) {
		return nil
	}
	// The clients differ in which spelling they prefer. Azure's also uses HTTPS_PROXY for http URLs.
	upper, lower := getenv("NO_PROXY"), getenv("no_proxy")
	return []string{"NO_PROXY=" + withLoopback(cmp.Or(upper, lower)), "no_proxy=" + withLoopback(cmp.Or(lower, upper))}
}

// artifactAction matches the "uses" of the actions for artifacts, from any owner and host. They use the server's URL
// for nothing but a link. Other actions need the real one.
var artifactAction = regexp.MustCompile(`(?i)/(upload|download|delete)-artifact(/[^@]*)?(@|$)`)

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

func withLoopback(hosts string) string {
	if hosts == "*" || slices.Contains(strings.Split(hosts, ","), loopback) { // curl ignores a "*" in a list
		return hosts
	}
	return strings.TrimPrefix(hosts+","+loopback, ",")
}
