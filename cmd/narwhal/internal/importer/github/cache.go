package github

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

const cacheOnly = "it only affects caching"

func (a *action) cache() {
	a.inCacheKey = true
	key, keyOK := a.expand(a.take("key")).plannedText()
	restore, restoreOK := a.expand(a.take("restore-keys")).plannedText()
	a.inCacheKey = false
	paths, pathsOK := a.expand(a.take("path")).plannedText()
	a.ignore("it only affects how the cache is stored", "upload-chunk-size", "enablecrossosarchive", "save-always")
	a.allow("fail-on-cache-miss", "false")
	a.allow("lookup-only", "false")
	a.outputs[a.id] = func(string) choices { return always(value{}) }
	switch {
	case a.id != "" && a.flow.mentions("steps."+a.id+".outputs"):
		a.note(a.pos, "a cache is left out, because steps test its outputs; they run as after a cache miss")
	case !keyOK || !restoreOK || !pathsOK || key == "" || paths == "" || len(a.condition) > 1 ||
		a.condition[0].tests != nil:
		a.note(a.pos, "a cache is left out, because it depends on values that are unknown before the job starts")
	default:
		moved := strings.NewReplacer("~/go/", "/go/", "~/.cargo/", "/usr/local/cargo/", workspace+"/", "",
			"/home/runner/", "~/")
		a.out.Caches = append(a.out.Caches, draft.Cache{Key: draft.Text(strings.TrimSpace(string(key))),
			RestoreKeys: fields(restore, "\n"), Paths: fields(draft.Text(moved.Replace(string(paths))), "\n"),
			Policy: map[string]string{"actions/cache/restore": "pull", "actions/cache/save": "push"}[a.name]})
	}
}

// cacheFor adds the cache of a package manager.
func (a *action) cacheFor(name, lock string, paths ...draft.Text) {
	prefix := draft.Lit(name + "-" + a.in.ID.Value + "-")
	if !slices.ContainsFunc(a.out.Caches, func(c draft.Cache) bool {
		return c.Paths != nil &&
			c.Paths[0] == paths[0]
	}) {
		a.out.Caches = append(a.out.Caches,
			draft.Cache{Key: prefix + ref("checksum:"+lock), RestoreKeys: []draft.Text{prefix}, Paths: paths})
	}
}
