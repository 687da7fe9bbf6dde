package checkout

import (
	"cmp"
	"path/filepath"
	"strings"
)

// Environment returns the value for Config.Env: PATH, the ssh agent, and the proxy and CA variables. It accepts the
// proxy and CA variables in upper or lower case, and passes them under the names that git reads. getenv is usually
// os.Getenv.
func Environment(getenv func(name string) string) []string {
	var env []string
	set := func(name, value string) {
		if value != "" {
			env = append(env, name+"="+value)
		}
	}
	set("PATH", getenv("PATH"))
	set("SSH_AUTH_SOCK", getenv("SSH_AUTH_SOCK"))
	for _, name := range []string{"https_proxy", "http_proxy", "all_proxy", "no_proxy"} {
		// curl prefers lower case and ignores HTTP_PROXY; git-lfs prefers upper case.
		value := cmp.Or(getenv(name), getenv(strings.ToUpper(name)))
		set(name, value)
		set(strings.ToUpper(name), value)
	}
	// Most builds of git ignore SSL_CERT_FILE and the like.
	set("GIT_SSL_CAINFO", firstPath(getenv, "GIT_SSL_CAINFO", "CURL_CA_BUNDLE", "SSL_CERT_FILE"))
	set("GIT_SSL_CAPATH", firstPath(getenv, "GIT_SSL_CAPATH", "SSL_CERT_DIR"))
	set("GIT_PROXY_SSL_CAINFO", firstPath(getenv, "GIT_PROXY_SSL_CAINFO", "CURL_CA_BUNDLE", "SSL_CERT_FILE"))
	return env
}

// firstPath returns the first path in the first of the variables that is set. The result is
// absolute, because git runs in another directory.
func firstPath(getenv func(string) string, names ...string) string {
	for _, name := range names {
		paths := filepath.SplitList(cmp.Or(getenv(name), getenv(strings.ToLower(name))))
		if len(paths) == 0 || paths[0] == "" {
			continue
		}
		if abs, err := filepath.Abs(paths[0]); err == nil {
			return abs
		}
		return paths[0]
	}
	return ""
}
