package pipeline

import (
	"strings"

	"gopkg.in/yaml.v3"
)

// caches reads the "cache" list.
func (r *reader) caches(n *yaml.Node) []Cache {
	items, _ := r.items(n, "cache")
	if len(items) > maxCaches {
		r.errorf(items[maxCaches], "cache: too many entries; the limit is %d", maxCaches)
		return nil
	}
	var all []Cache
	for _, item := range items {
		all = append(all, r.cache(item))
	}
	return all
}

func (r *reader) cache(n *yaml.Node) Cache {
	var c Cache
	all, ok := r.fields(n, "cache", cacheSection)
	if !ok {
		return c
	}
	r.requireKeys(n, "cache", all, cacheSection)
	for _, e := range all {
		switch e.key {
		case "key":
			r.warnChecksums("cache.key", e.value)
			r.withScope(withChecksums(r.scope), func() { c.Key, _ = r.line(e.value, "cache.key", maxCacheKey) })
		case "restore_keys":
			r.warnChecksums("cache.restore_keys", e.value)
			r.withScope(withChecksums(r.scope), func() {
				c.RestoreKeys = textsOf(r.oneOrMore(e.value, "cache.restore_keys", maxCacheKey, maxPaths))
			})
		case "paths":
			const expected = `a path without ".." that is relative to the workspace or starts with / or ~/`
			c.Paths = textsOf(r.pathList("cache.paths", e.value, isCachePath, expected))
		case "policy":
			choices := []string{policyPullPush, string(CachePull), string(CachePush)}
			if s, ok := r.keyword(e.value, "cache.policy", choices); ok && s != policyPullPush {
				c.Policy = CachePolicy(s)
			}
		}
	}
	return c
}

func withChecksums(sc *scope) *scope {
	inner := *sc
	inner.checksums = true
	return &inner
}

// isCachePath reports whether path can be cached. It may be outside the workspace, in the job's container.
func isCachePath(path string) bool {
	path = strings.TrimPrefix(path, "~/")
	return isInside(strings.TrimPrefix(path, "/"))
}

// pathList reads a path or a list of paths.
func (r *reader) pathList(keyPath string, n *yaml.Node, valid func(string) bool, expected string) []posString {
	var all []posString
	for _, p := range r.oneOrMore(n, keyPath, maxPathLen, maxPaths) {
		if !valid(p.text) {
			r.errorf(p.at, "%s: %s: expected %s", keyPath, quote(p.text), expected)
			continue
		}
		all = append(all, p)
	}
	r.warnPaths(keyPath, all, allKnown(n, all))
	return all
}

// artifacts reads the "artifacts" map.
func (r *reader) artifacts(n *yaml.Node) *Artifacts {
	const inside = `a path or glob relative to the workspace, without ".." or a leading /`
	a := &Artifacts{}
	all, ok := r.fields(n, "artifacts", artifactsSection)
	if ok && !hasEntry(all, "paths") && !hasEntry(all, "reports") {
		r.errorf(n, `artifacts: missing required key "paths"; list the files to save`)
	}
	var paths, excludes []posString
	known := true
	for _, e := range all {
		switch e.key {
		case "paths":
			paths = r.pathList("artifacts.paths", e.value, isInside, inside)
			known = allKnown(e.value, paths)
		case "exclude":
			excludes = r.pathList("artifacts.exclude", e.value, isInside, inside)
		case "when":
			choices := []string{statusSuccess, string(OnFailure), string(Always)}
			if s, ok := r.keyword(e.value, "artifacts.when", choices); ok && s != statusSuccess {
				a.When = RunOn(s)
			}
		case "expire_in":
			setParsed(r, &a.ExpireIn, e, "artifacts.expire_in", "a duration", durationUpTo(maxExpire))
		case "reports":
			reports, _ := r.fields(e.value, "artifacts.reports", reportsSection)
			for _, e := range reports {
				a.JUnit = textsOf(r.pathList("artifacts.reports.junit", e.value, isInside, inside))
			}
		}
	}
	if known {
		r.warnExcludes(excludes, paths)
	}
	a.Paths, a.Exclude = textsOf(paths), textsOf(excludes)
	return a
}

// requireKeys reports an error for each required key of a section that is missing from all.
func (r *reader) requireKeys(n *yaml.Node, keyPath string, all []entry, sec *section) {
	for _, key := range sec.required {
		if !hasEntry(all, key) {
			r.errorf(n, "%s: missing required key %q", keyPath, key)
		}
	}
}
