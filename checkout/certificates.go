package checkout

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/tlstrust"
)

// withSystemCAs returns env with each CA file replaced by a copy in dir that also has the system's
// CAs. git uses its CA variables instead of the system's store, not in addition to it.
func withSystemCAs(env []string, dir string, log *slog.Logger) ([]string, error) {
	index := func(name string) int {
		return slices.IndexFunc(env, func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
	}
	system := tlstrust.SystemRoots()
	if system == nil {
		return env, nil
	}
	env = slices.Clone(env)
	if index("GIT_SSL_CAPATH") >= 0 && index("GIT_SSL_CAINFO") < 0 { // git's default may be a directory only
		env = append(env, "GIT_SSL_CAINFO="+os.DevNull)
	}
	for _, name := range []string{"GIT_SSL_CAINFO", "GIT_PROXY_SSL_CAINFO"} {
		i := index(name)
		if i < 0 {
			continue
		}
		extra, err := os.ReadFile(strings.TrimPrefix(env[i], name+"="))
		if err != nil {
			log.Warn("cannot read the CA file; git trusts only the system's CAs", "error", err)
		}
		bundle := filepath.Join(dir, "."+strings.ToLower(name)+".pem")
		if err := os.WriteFile(bundle, slices.Concat(system, []byte("\n"), extra), 0o600); err != nil {
			return nil, fmt.Errorf("write git's CA bundle: %w", err)
		}
		env[i] = name + "=" + bundle
	}
	return env, nil
}
