package cacheserver

import (
	_ "embed"
	"net/http"
)

// newCcache serves ccache's HTTP storage. The URL has no attributes, because their syntax depends on the version.
func newCcache(e endpoint) (tool, error) {
	const name, nameBefore47 = "CCACHE_REMOTE_STORAGE", "CCACHE_SECONDARY_STORAGE"
	env := func(getenv func(string) string) []string {
		if anySet(getenv, name, nameBefore47) {
			return nil
		}
		return []string{name + "=" + e.urlWithToken(), nameBefore47 + "=" + e.urlWithToken()}
	}
	routes := e.routes()
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// ccache sends a body only after its headers are acknowledged, which Linux delays by 40 ms on a connection
		// that has been used before.
		w.Header().Set("Connection", "close")
		routes.ServeHTTP(w, r)
	})
	return tool{handler, env}, nil
}

//go:embed init.gradle
var gradleInitScript string

// newGradle serves Gradle's HttpBuildCache. Gradle has no variable for it or for an init script, so a step passes the
// script itself. Changing GRADLE_USER_HOME instead would hide the user's properties and cached dependencies.
func newGradle(e endpoint) (tool, error) {
	path, err := e.writeFile("narwhal.gradle", gradleInitScript)
	env := func(func(string) string) []string { return []string{"NARWHAL_GRADLE_INIT=" + path} }
	return tool{e.routes(), env}, err
}
