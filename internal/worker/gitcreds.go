package main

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
	"github.com/codepr/narwhal/internal/textfile"
)

// gitCredentials is a file with what git servers want, a line for each, such as
// https://user:token@git.example.com: the form that git's own credential store has. It is
// read again when it has changed, since tokens expire.
type gitCredentials struct {
	path string
	log  *slog.Logger

	mu     sync.Mutex
	known  map[string]*url.Userinfo // by credentialsKey
	size   int64
	edited time.Time
}

// openGitCredentials reads the file. Errors name its lines, and show none of them.
func openGitCredentials(path string, log *slog.Logger) (*gitCredentials, error) {
	c := &gitCredentials{path: path, log: log}
	return c, c.refresh()
}

func (c *gitCredentials) refresh() error {
	info, err := os.Stat(c.path)
	if err != nil {
		return err
	}
	if c.known != nil && info.ModTime().Equal(c.edited) && info.Size() == c.size {
		return nil
	}
	if mode := info.Mode().Perm(); mode&0o077 != 0 {
		return fmt.Errorf("%s can be read by others (mode %04o): chmod 600 it", c.path, mode)
	}
	data, err := os.ReadFile(c.path)
	if err != nil {
		return err
	}
	known, err := parseGitCredentials(string(data))
	if err != nil {
		return fmt.Errorf("%s, %w", c.path, err)
	}
	c.known, c.size, c.edited = known, info.Size(), info.ModTime()
	return nil
}

func parseGitCredentials(text string) (map[string]*url.Userinfo, error) {
	known := make(map[string]*url.Userinfo)
	for i, line := range textfile.Lines([]byte(text)) {
		if line = strings.TrimSpace(line); line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		bad := func(why string) (map[string]*url.Userinfo, error) {
			return nil, fmt.Errorf("line %d: %s", i+1, why)
		}
		u, err := url.Parse(line)
		if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Host == "" || u.User == nil {
			return bad("want https://user:token@host, where what is special in a URL is escaped, such as %2F for /")
		}
		if secret, ok := u.User.Password(); !ok || secret == "" || u.User.Username() == "" {
			return bad("want a user and a token, as https://user:token@host")
		}
		group := strings.Trim(u.Path, "/")
		valid := group == "" || fsm.IsGroup(group) && fsm.ScopeOf(group)
		if !valid || u.RawQuery != "" || u.Fragment != "" {
			return bad("credentials are for a whole host, or for a group as in https://user:token@host/acme/**")
		}
		key := credentialsKey(u, group)
		if known[key] != nil {
			return bad("there are credentials for " + key + " already")
		}
		known[key] = u.User
	}
	return known, nil
}

// credentialsKey names the credentials for a group, such as "acme/**", on u's host. The empty
// group is the whole host.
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
		c.log.Warn("the credentials of git servers could not be read again: those of before are used", "error", err)
	}
	for _, scope := range fsm.SecretScopes(strings.TrimPrefix(path.Clean("/"+u.Path), "/")) {
		if login := c.known[credentialsKey(u, scope)]; login != nil {
			secret, _ = login.Password()
			return login.Username(), secret, true
		}
	}
	return "", "", false
}
