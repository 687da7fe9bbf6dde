package checkout

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// gitVariable returns the value that git gets for an environment variable.
func gitVariable(s *Mirrors, name string) (value string) {
	for _, entry := range s.git.env {
		if rest, found := strings.CutPrefix(entry, name+"="); found {
			value = rest
		}
	}
	return value
}

func TestSystemCAsStayTrusted(t *testing.T) {
	t.Parallel()
	system := tlstrust.SystemRoots()
	if len(system) == 0 {
		t.Fatal("this test needs the system's CA bundle; install ca-certificates")
	}
	dir := t.TempDir()
	ca := filepath.Join(dir, "ca.pem")
	write(t, ca, "private CA", 0o644)
	for _, test := range []struct{ name, value, variable, want string }{
		{"SSL_CERT_FILE", ca, "GIT_SSL_CAINFO", "private CA"},
		{"SSL_CERT_FILE", ca, "GIT_PROXY_SSL_CAINFO", "private CA"},
		{"SSL_CERT_FILE", ca + ".missing", "GIT_SSL_CAINFO", ""},
		{"SSL_CERT_DIR", dir, "GIT_SSL_CAINFO", ""},
	} {
		path := gitVariable(openWithEnv(t, map[string]string{test.name: test.value}), test.variable)
		if !exists(path) || read(t, path) != string(system)+"\n"+test.want {
			t.Errorf("%s=%s: %s=%s lacks the system's CAs or the operator's", test.name, test.value, test.variable, path)
		}
	}
	if path := gitVariable(openWithEnv(t, map[string]string{}), "GIT_SSL_CAINFO"); path != "" {
		t.Errorf("without CA variables, git gets GIT_SSL_CAINFO=%s", path)
	}
}
