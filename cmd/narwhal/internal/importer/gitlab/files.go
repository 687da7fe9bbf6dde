package gitlab

import (
	"cmp"
	"path"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// paths returns the globs of a cache or of artifacts, relative to the workspace. GitLab ignores other paths.
func (j *job) paths(n *source.Node) []draft.Text {
	var all []draft.Text
	for _, item := range n.Flat() {
		switch name, ok := inWorkspace(string(j.text(item))); {
		case !ok:
			j.Note(item.Pos, "the path "+draft.Quote(item.Value)+
				" is left out: GitLab saves only files in the project's directory")
		case name[0] == '!':
			all = append(all, "./"+draft.Text(name))
		default:
			all = append(all, draft.Text(name))
		}
	}
	return all
}

// inWorkspace returns a path relative to the workspace, or false if it is outside.
func inWorkspace(name string) (string, bool) {
	name = path.Clean(name)
	if rest, ok := strings.CutPrefix(name+"/", draft.Workspace+"/"); ok {
		name = path.Clean(rest)
	}
	first, _, _ := strings.Cut(name, "/")
	return name, first != "" && first != ".." && first != "~"
}

func (j *job) caches(n *source.Node) {
	for _, item := range n.Flat() {
		f := j.Fields(item)
		cache := draft.Cache{Key: j.cacheKey(f.Take("key")), Paths: j.paths(f.Take("paths"))}
		for _, key := range f.Take("fallback_keys").Flat() {
			cache.RestoreKeys = append(cache.RestoreKeys, j.cacheKey(key))
		}
		policy := f.Take("policy")
		if untracked := f.Take("untracked"); j.Bool(untracked) {
			j.Problem(untracked.At(), "narwhal cannot cache all untracked files", `list them under "paths"`)
		}
		f.Ignore("narwhal saves a cache for each branch, after the job has passed", "when", "unprotect")
		f.Close()
		name := cmp.Or(j.text(policy), "pull-push")
		if name != "pull" && name != "push" && name != "pull-push" {
			j.Invalid(policy, "pull, push or pull-push")
		}
		// narwhal's pull-push does not replace a cache that exists, but GitLab's does.
		for _, direction := range []string{"pull", "push"} {
			if cache.Policy = direction; cache.Paths != nil && strings.Contains(name.String(), direction) {
				j.out.Caches = append(j.out.Caches, cache)
			}
			cache.RestoreKeys = nil
		}
	}
}

func (j *job) cacheKey(n *source.Node) draft.Text {
	if !n.Is(source.Map) {
		key := j.settle(n.At(), j.expand(n, j.keyVariable))
		if key != "" && key.Map(draft.Lit, func(string) draft.Text { return "" }) == "" {
			return "key-" + key // the variables may be empty, but a key must not be
		}
		return cmp.Or(key, "default")
	}
	f := j.Fields(n)
	defer f.Close()
	key := j.cacheKey(f.Take("prefix"))
	for _, name := range j.paths(f.Take("files", "files_commits")) {
		key += "-" + draft.Ref("checksum:"+name.String())
	}
	return key
}

// keyVariable returns a variable in a cache key. A key needs no slug, and no project, because caches are separate.
func (j *job) keyVariable(at draft.Pos, name string) draft.Text {
	if strings.HasPrefix(name, "CI_PROJECT_") {
		name = "CI_PROJECT_PATH"
	}
	return j.value(at, strings.Replace(name, "_REF_SLUG", "_REF_NAME", 1))
}

func (j *job) artifacts(n *source.Node) {
	f := j.Fields(n)
	a := draft.Artifact{
		Paths: j.paths(f.Take("paths")), Exclude: j.paths(f.Take("exclude")), When: j.String(f.Take("when")),
		ExpireIn: j.duration(f.Take("expire_in")),
	}
	reports := j.Fields(f.Take("reports"))
	a.JUnit = j.paths(reports.Take("junit"))
	a.Coverage = j.coverageReport(reports.Take("coverage_report"))
	j.saveDotenv(reports.Take("dotenv"), &a)
	for _, report := range reports.Rest() {
		j.Note(report.At(), "the report "+draft.Quote(report.Key)+" is left out: narwhal displays only test and coverage reports")
	}
	if untracked := f.Take("untracked"); j.Bool(untracked) {
		j.Problem(untracked.At(), "narwhal cannot save all untracked files", `list them under "paths"`)
	}
	public, access := f.Take("public"), f.Take("access")
	if public.Text() == "false" || access != nil && access.Text() != "all" {
		j.Problem(n.At(), "narwhal cannot restrict who downloads these artifacts",
			"check who can read the repository's builds")
	}
	f.Ignore("it affects only how GitLab offers the download", "name", "expose_as")
	f.Close()
	if a.Paths == nil {
		a.Exclude, a.When = nil, ""
	}
	if a.Paths != nil || a.JUnit != nil || a.Coverage != nil {
		j.out.Artifacts = []draft.Artifact{a}
	}
}

// coverageReport returns the paths of a coverage report that narwhal can read.
func (j *job) coverageReport(n *source.Node) []draft.Text {
	f := j.Fields(n)
	format, path := j.String(f.Take("coverage_format")), f.Take("path")
	f.Close()
	if format == "jacoco" {
		j.Note(n.At(), "the JaCoCo report is left out: narwhal reads Cobertura, LCOV and Go profiles")
		return nil
	}
	return j.paths(path)
}
