package forgetest

import (
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// Rename gives a project another path. It keeps its ID, commits, roles, webhooks and statuses. The forge sends no webhook.
func (f *Forge) Rename(t testing.TB, from, to string) {
	t.Helper()
	f.mu.Lock()
	defer f.mu.Unlock()
	rename := func(path *string) {
		if *path == from {
			*path = to
		}
	}
	if f.oldPaths == nil {
		f.oldPaths = make(map[string]int)
	}
	f.oldPaths[from] = slices.Index(f.Projects, from)
	for _, paths := range [][]string{f.Projects, f.Public} {
		for i := range paths {
			rename(&paths[i])
		}
	}
	for i := range f.hooks {
		rename(&f.hooks[i].Project)
	}
	for i := range f.statuses {
		rename(&f.statuses[i].Project)
	}
	for _, u := range f.users {
		if role := u.Repos[from]; role != "" {
			u.Repos[to] = role
		}
	}
	if _, err := os.Stat(f.gitDir(from)); os.IsNotExist(err) { // a project without commits has no directory
		return
	}
	must(t, os.MkdirAll(filepath.Dir(f.gitDir(to)), 0o700))
	must(t, os.Rename(f.gitDir(from), f.gitDir(to)))
}

// resolve returns the current path of the project that has this path or ID, or that had this path.
func (f *Forge) resolve(name string) (project string, moved bool) {
	if id, err := strconv.Atoi(name); err == nil && id >= 1 && id <= len(f.Projects) {
		return f.Projects[id-1], false
	}
	if i, ok := f.oldPaths[name]; ok && !slices.Contains(f.Projects, name) {
		return f.Projects[i], true
	}
	return name, false
}

// respondMoved responds to an API request for a project's old path.
func (c *call) respondMoved(old string) {
	id, code := strconv.Itoa(slices.Index(c.Projects, c.project)+1), http.StatusTemporaryRedirect
	if c.r.Method == http.MethodGet && c.Kind != "gitea" {
		code = http.StatusMovedPermanently
	}
	target := url.URL{Scheme: "http", Host: c.r.Host, RawQuery: c.r.URL.RawQuery}
	switch c.Kind {
	case "github":
		target.Path = strings.Replace(c.r.URL.Path, "/repos/"+old, "/repositories/"+id, 1)
	case "gitlab":
		if c.r.Method != http.MethodGet {
			c.fail(http.StatusMethodNotAllowed, "Non GET methods are not allowed for moved projects")
			return
		}
		target.Path = strings.Replace(c.r.URL.Path, "/projects/"+old, "/projects/"+id, 1)
	default:
		target = url.URL{Path: strings.Replace(c.r.URL.Path, old, c.project, 1), RawQuery: target.RawQuery}
	}
	http.Redirect(c.w, c.r, target.String(), code)
}
