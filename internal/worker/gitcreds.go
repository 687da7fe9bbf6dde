package worker

import (
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path"
	"strings"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/textfile"
)

// gitCredentials is a file of logins for git servers, in the format of git's credential store: one URL on each line,
// such as https://user:token@git.example.com. Tokens expire, so the file is reloaded when it changes.
type gitCredentials struct {
	path string
	log  *slog.Logger

	mu      sync.Mutex
	logins  map[string]*url.Userinfo // by credentialsKey
	size    int64
	modTime time.Time
}

// CheckGitCredentials returns an error if the credentials file at path is unreadable, insecure or malformed.
func CheckGitCredentials(path string) error {
	_, err := openGitCredentials(path, nil)
	return err
}

// openGitCredentials loads the file. Errors contain line numbers, but never a user name or token.
func openGitCredentials(path string, log *slog.Logger) (*gitCredentials, error) {
	c := &gitCredentials{path: path, log: log}
	return c, c.refresh()
}

func (c *gitCredentials) refresh() error {
	info, err := os.Stat(c.path)
	if err != nil {
		return err
	}
	if c.logins != nil && info.ModTime().Equal(c.modTime) && info.Size() == c.size {
		return nil
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return fmt.Errorf("%s is accessible to other users (mode %04o); run chmod 600 on it", c.path, mode)
	}
	data, err := os.ReadFile(c.path)
	if err != nil {
		return err
	}
	logins, err := parseGitCredentials(string(data))
	if err != nil {
		return fmt.Errorf("%s, %w", c.path, err)
	}
	c.logins, c.size, c.modTime = logins, info.Size(), info.ModTime()
	return nil
}

func parseGitCredentials(text string) (map[string]*url.Userinfo, error) {
	logins := make(map[string]*url.Userinfo)
	for i, line := range textfile.Lines([]byte(text)) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		invalid := func(reason string) (map[string]*url.Userinfo, error) {
			return nil, fmt.Errorf("line %d: %s", i+1, reason)
		}
		u, err := url.Parse(line)
		if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User == nil {
			return invalid("want https://user:token@host, with special characters percent-encoded, such as %2F for /")
		}
		if secret, ok := u.User.Password(); !ok || secret == "" || u.User.Username() == "" {
			return invalid("want a user and a token, as in https://user:token@host")
		}
		group := strings.Trim(u.Path, "/")
		valid := group == "" || fsm.IsGroup(group) && fsm.ValidScope(group)
		if !valid || u.RawQuery != "" || u.Fragment != "" {
			return invalid("credentials apply to a whole host, or to a group as in https://user:token@host/acme/**")
		}
		key := credentialsKey(u, group)
		if logins[key] != nil {
			return invalid("duplicate credentials for " + key)
		}
		logins[key] = u.User
	}
	return logins, nil
}

// credentialsKey returns the map key for a group, such as "acme/**", on u's host. An empty group means the whole host.
func credentialsKey(u *url.URL, group string) string {
	return strings.ToLower(u.Scheme + "://" + u.Host + "/" + group)
}

// find returns the credentials of the innermost group that contains a repository, or of its host.
func (c *gitCredentials) find(cloneURL string) (user, secret string, ok bool) {
	u, err := url.Parse(cloneURL)
	if err != nil {
		return "", "", false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.refresh(); err != nil {
		c.log.Warn("cannot reload the git credentials file; using the previous credentials", "error", err)
	}
	for _, scope := range fsm.SecretScopes(strings.TrimPrefix(path.Clean("/"+u.Path), "/")) {
		if login := c.logins[credentialsKey(u, scope)]; login != nil {
			secret, _ = login.Password()
			return login.Username(), secret, true
		}
	}
	return "", "", false
}
