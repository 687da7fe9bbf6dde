package github

import (
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/internal/importer/draft"
)

// action converts a step with "uses", and tracks which inputs have been read.
type action struct {
	*step
	name, version string
	unread        map[string]*actionlint.Input
}

// converterOf returns the function that converts an action, or nil.
func converterOf(name string) func(*action) {
	return map[string]func(*action){
		"actions/checkout":              (*action).checkout,
		"actions/cache":                 (*action).cache,
		"actions/cache/restore":         (*action).cache,
		"actions/cache/save":            (*action).cache,
		"actions/upload-artifact":       (*action).upload,
		"forgejo/upload-artifact":       (*action).upload,
		"actions/download-artifact":     (*action).downloadArtifact,
		"forgejo/download-artifact":     (*action).downloadArtifact,
		"actions/setup-go":              (*action).setupGo,
		"actions/setup-node":            (*action).setupNode,
		"actions/setup-python":          (*action).setupPython,
		"actions/setup-java":            (*action).setupJava,
		"actions/setup-dotnet":          (*action).setupDotnet,
		"ruby/setup-ruby":               (*action).setupRuby,
		"shivammathur/setup-php":        (*action).setupPHP,
		"oven-sh/setup-bun":             (*action).setupBun,
		"hashicorp/setup-terraform":     (*action).setupTerraform,
		"pnpm/action-setup":             (*action).setupPnpm,
		"astral-sh/setup-uv":            (*action).setupUv,
		"dtolnay/rust-toolchain":        (*action).setupRust,
		"actions-rs/toolchain":          (*action).setupRust,
		"actions-rs/cargo":              (*action).cargo,
		"swatinem/rust-cache":           (*action).rustCache,
		"gradle/actions/setup-gradle":   (*action).setupGradle,
		"golangci/golangci-lint-action": (*action).golangciLint,
		"re-actors/alls-green":          (*action).allsGreen,
		"snok/install-poetry":           (*action).installPoetry,
		"ramsey/composer-install":       (*action).composerInstall,
		"pre-commit/action":             (*action).preCommit,
		"docker/login-action":           (*action).dockerLogin,
		"docker/setup-buildx-action":    (*action).dockerSetup,
		"docker/setup-qemu-action":      (*action).dockerSetup,
		"docker/metadata-action":        (*action).dockerMetadata,
		"docker/build-push-action":      (*action).dockerBuild,
	}[name]
}

// actionName splits "uses". Gitea and Forgejo accept a URL, which may name a mirror of an action.
func actionName(uses string) (name, version string) {
	name, version, _ = strings.Cut(strings.ToLower(uses), "@")
	for _, host := range []string{"github.com", "gitea.com", "code.forgejo.org", "data.forgejo.org"} {
		name = strings.TrimPrefix(name, "https://"+host+"/")
	}
	return name, version
}

func (s *step) action(in *actionlint.ExecAction) {
	if in.Uses == nil { // the parser has reported it
		return
	}
	s.pos = in.Uses.Pos
	a := &action{step: s, unread: map[string]*actionlint.Input{}}
	maps.Copy(a.unread, in.Inputs)
	for name, s := range map[string]*actionlint.String{"args": in.Args, "entrypoint": in.Entrypoint} {
		if s != nil {
			a.unread[name] = &actionlint.Input{Name: s, Value: s}
		}
	}
	a.name, a.version = actionName(in.Uses.Value)
	s.outputs[s.id] = func(string) choices { return nil }
	convert := converterOf(a.name)
	if convert == nil {
		s.result.Comments = []string{"TODO: replace " + draft.Quote(in.Uses.Value)}
		s.problem(s.pos, "the action "+draft.Quote(a.name)+" has no equivalent in narwhal", "replace it with a command or a plugin")
		return
	}
	convert(a)
	for _, name := range slices.Sorted(maps.Keys(a.unread)) {
		a.unsupported(a.unread[name].Name, name)
	}
}

func (a *action) unsupported(at *actionlint.String, input string) {
	a.problem(at.Pos, "the input "+draft.Quote(input)+" of "+a.name+" is not supported with this value", "convert it by hand")
}

// take marks the first of the inputs that exists as read, and returns it or nil.
func (a *action) take(names ...string) *actionlint.String {
	for _, name := range names {
		if in := a.unread[name]; in != nil {
			delete(a.unread, name)
			return in.Value
		}
	}
	return nil
}

func (a *action) input(names ...string) string { return strings.TrimSpace(a.literal(a.take(names...))) }

func (a *action) flag(name string) bool { return strings.EqualFold(a.input(name), "true") }

// ignore records a note for inputs that do not affect the result.
func (a *action) ignore(reason string, names ...string) {
	for _, name := range names {
		if s := a.take(name); s != nil {
			a.note(s.Pos, draft.Quote(name)+" of "+a.name+" is left out: "+reason)
		}
	}
}

// allow accepts an input only with one of the given values.
func (a *action) allow(name string, values ...string) {
	if s := a.take(name); s != nil && !slices.Contains(values, a.literal(s)) {
		a.unsupported(s, name)
	}
}

func (a *action) checkout() {
	clone := draft.Clone{Depth: 1, Merge: a.flow.onGitHub() && a.scope.events&onPullRequest != 0, LFS: a.flag("lfs")}
	if depth := a.input("fetch-depth"); depth != "" {
		clone.Depth = max(int(stringOf(draft.Lit(depth)).number()), 0)
	}
	if a.flag("fetch-tags") {
		clone.Depth = 0
	}
	submodules := a.input("submodules")
	clone.Submodules = submodules == "true" || submodules == "recursive"
	if s := a.take("ref"); s != nil {
		for _, c := range a.values(s) {
			switch c.text {
			case "", ref(refVariable), ref("NARWHAL_BRANCH") + ref("NARWHAL_TAG"):
			case ref("NARWHAL_COMMIT"), ref("NARWHAL_SOURCE_BRANCH"):
				clone.Merge = clone.Merge && !strings.Contains(s.Value, "head")
			default:
				a.unsupported(s, "ref")
			}
		}
	}
	if dir := path.Clean(a.input("path")); dir != "." {
		word := a.word(draft.Lit(dir))
		a.command("mkdir .checkout", "find . -mindepth 1 -maxdepth 1 ! -name .checkout -exec mv {} .checkout ';'",
			"mkdir -p "+a.word(draft.Lit(path.Dir(dir))), "mv .checkout "+word)
	}
	if !a.out.Clone.Skip && (a.out.Clone != clone || a.result.Commands != nil) {
		a.problem(a.pos, "the job has several different checkouts", "run git in a command")
	}
	a.ignore("the node fetches the repository with its own credentials", "token", "ssh-key", "persist-credentials")
	a.ignore("each job has a new, complete workspace", "clean", "show-progress", "filter", "set-safe-directory")
	a.out.Clone = clone
}

// allsGreen converts an action that fails unless all dependencies passed, which is what "needs" does.
func (a *action) allsGreen() {
	jobs := a.take("jobs")
	skippable := slices.ContainsFunc(slices.Collect(maps.Values(a.flow.in.Jobs)), func(other *actionlint.Job) bool {
		return other != a.in && other.If != nil
	})
	if skippable || len(a.in.Steps) > 1 || !strings.Contains(strings.ToLower(stringValue(jobs)), "tojson(needs)") {
		a.problem(a.pos, "a job cannot read the results of its dependencies", `use "needs" without "when"`)
		return
	}
	for i := range a.out.When {
		a.out.When[i].Status = nil
	}
	a.note(a.pos, a.name+" is left out: if a dependency fails, this job does not pass")
	a.command("echo all dependencies passed")
}

func (a *action) cache() {
	a.inCacheKey = true
	key, keyOK := a.expand(a.take("key")).plannedText()
	restore, restoreOK := a.expand(a.take("restore-keys")).plannedText()
	a.inCacheKey = false
	paths, pathsOK := a.expand(a.take("path")).plannedText()
	a.ignore("it only affects how the cache is stored", "upload-chunk-size", "enablecrossosarchive", "save-always")
	a.outputs[a.id] = func(string) choices { return only(term{events: anyEvent, statuses: anyStatus}, value{}) }
	switch {
	case a.id != "" && a.flow.mentions("steps."+a.id+".outputs"):
		a.note(a.pos, "a cache is left out, because steps test its outputs; they run as after a cache miss")
	case !keyOK || !restoreOK || !pathsOK || key == "" || paths == "" || len(a.condition) > 1 || a.condition[0].tests != nil:
		a.note(a.pos, "a cache is left out, because it depends on values that are unknown before the job starts")
	default:
		moved := strings.NewReplacer("~/go/", "/go/", "~/.cargo/", "/usr/local/cargo/", workspace+"/", "", "/home/runner/", "~/")
		a.out.Caches = append(a.out.Caches, draft.Cache{Key: draft.Text(strings.TrimSpace(string(key))),
			RestoreKeys: fields(restore, "\n"), Paths: fields(draft.Text(moved.Replace(string(paths))), "\n"),
			Policy: map[string]string{"actions/cache/restore": "pull", "actions/cache/save": "push"}[a.name]})
	}
}

// cacheFor adds the cache of a package manager.
func (a *action) cacheFor(name, lock string, paths ...draft.Text) {
	prefix := draft.Lit(name + "-" + a.in.ID.Value + "-")
	if !slices.ContainsFunc(a.out.Caches, func(c draft.Cache) bool { return c.Paths != nil && c.Paths[0] == paths[0] }) {
		a.out.Caches = append(a.out.Caches,
			draft.Cache{Key: prefix + ref("checksum:"+lock), RestoreKeys: []draft.Text{prefix}, Paths: paths})
	}
}
