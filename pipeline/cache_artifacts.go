package pipeline

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/job/buildcache"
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

// buildCache reads the "build_cache" list.
func (r *reader) buildCache(n *yaml.Node) (tools []string) {
	items, _ := r.items(n, "build_cache")
	if len(items) == 0 {
		return []string{buildcache.None}
	}
	for _, item := range items {
		if tool, ok := r.keyword(item, "build_cache", buildcache.Tools()); ok {
			tools = union(tools, []string{tool})
		}
	}
	return tools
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

// maxArtifacts is the maximum number of entries in an "artifacts" list.
const maxArtifacts = 16

// artifacts reads "artifacts": one map, or a list of maps with names.
func (r *reader) artifacts(n *yaml.Node) *Artifacts {
	items := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		items, _ = r.items(n, "artifacts")
	}
	switch {
	case len(items) == 0:
		return nil
	case len(items) > maxArtifacts:
		r.errorf(items[maxArtifacts], "artifacts: too many entries; the limit is %d", maxArtifacts)
		return nil
	}
	a := &Artifacts{}
	for _, item := range items {
		files := r.artifact(item, a)
		switch named := r.hasField(item, "name"); {
		case !named && item == n:
			a.Paths, a.Exclude, a.When, a.ExpireIn = files.Paths, files.Exclude, files.When, files.ExpireIn
		case !r.hasField(item, "paths"):
		case !named:
			r.errorf(item, `artifacts: missing required key "name"; each entry of a list needs one`)
		case files.Name != "" && slices.Contains(a.names(), files.Name):
			r.errorf(item, "artifacts: duplicate name %s", quote(files.Name))
		default:
			a.Named = append(a.Named, files)
		}
	}
	return a
}

// hasField reports whether n is a map that has the key, possibly through a merge key.
func (r *reader) hasField(n *yaml.Node, key string) bool {
	return n.Kind == yaml.MappingNode && hasEntry(r.merged(n, "artifacts"), key)
}

// artifact reads one map of "artifacts". It adds the globs of its reports to job.
func (r *reader) artifact(n *yaml.Node, job *Artifacts) (a NamedArtifact) {
	const inside = `a path or glob relative to the workspace, without ".." or a leading /`
	all, ok := r.fields(n, "artifacts", artifactsSection)
	if ok && !hasEntry(all, "paths") && !hasEntry(all, "reports") {
		r.errorf(n, `artifacts: missing required key "paths"; list the files to save`)
	}
	var paths, excludes []posString
	known := true
	for _, e := range all {
		switch e.key {
		case "name":
			a.Name, _ = r.artifactName(e.value, "artifacts.name")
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
				globs := textsOf(r.pathList("artifacts.reports."+e.key, e.value, isInside, inside))
				if e.key == "junit" {
					job.JUnit = append(job.JUnit, globs...)
				} else {
					job.Coverage = append(job.Coverage, globs...)
				}
			}
		}
	}
	if known {
		r.warnExcludes(excludes, paths)
	}
	a.Paths, a.Exclude = textsOf(paths), textsOf(excludes)
	return a
}

func (r *reader) artifactName(n *yaml.Node, keyPath string) (string, bool) {
	name, ok := r.line(n, keyPath, maxNameLen)
	if ok && !isJobName(name) {
		r.errorf(n, "%s: invalid name %s; use up to %d letters, digits and _ . -, starting with a letter or digit",
			keyPath, quote(name), maxJobName)
		return "", false
	}
	return name, ok
}

// names returns the names of the named artifacts. a may be nil.
func (a *Artifacts) names() (names []string) {
	if a != nil {
		for _, named := range a.Named {
			names = append(names, named.Name)
		}
	}
	return names
}

// requireKeys reports an error for each required key of a section that is missing from all.
func (r *reader) requireKeys(n *yaml.Node, keyPath string, all []entry, sec *section) {
	for _, key := range sec.required {
		if !hasEntry(all, key) {
			r.errorf(n, "%s: missing required key %q", keyPath, key)
		}
	}
}
