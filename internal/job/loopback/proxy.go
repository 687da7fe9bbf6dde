package loopback

import (
	"cmp"
	"slices"
	"strings"
)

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

func withLoopback(hosts string) string {
	if hosts == "*" || slices.Contains(strings.Split(hosts, ","), Host) { // curl ignores a "*" in a list
		return hosts
	}
	return strings.TrimPrefix(hosts+","+Host, ",")
}
