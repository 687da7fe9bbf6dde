package checklist

// This file finds the jobs that would be faster with the build cache.

import (
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/settings"
)

// cacheableTool describes a tool of the build cache.
type cacheableTool struct {
	name     string
	use      string // a pattern for the text of a job that uses it
	ownCache string // one for the variables with which a job selects another cache
	hint     string // what the steps must do to use the build cache
}

var cacheableTools = []cacheableTool{
	{name: "go", use: `go (build|test|vet|run|install)|actions/setup-go|golang:\w+`, ownCache: `GOCACHEPROG`},
	{name: "ccache", use: `ccache`, ownCache: `CCACHE_(REMOTE|SECONDARY)_STORAGE`},
	{name: "sccache", use: `sccache`, ownCache: `SCCACHE_(GHA|BUCKET|GCS|AZURE|REDIS|MEMCACHED|WEBDAV)\w*`},
	{name: "gradle", use: `gradlew?`, hint: `Gradle needs --build-cache -I "$NARWHAL_GRADLE_INIT"`},
	{name: "bazel", use: `bazel(isk)?`, ownCache: `remote_(cache|executor)`, hint: `Bazel before 9 needs --bazelrc="$NARWHAL_BAZELRC"`},
	{name: "turbo", use: `turbo (run|build|test|lint)`, ownCache: `TURBO_(API|TOKEN)`},
}

// usersAmong returns the jobs that use the tool, and that have chosen no cache for it.
func (t cacheableTool) usersAmong(jobs []job) []job {
	use, ownCache := regexp.MustCompile(`\b(`+t.use+`)\b`), regexp.MustCompile(t.ownCache)
	return slices.DeleteFunc(slices.Clone(jobs), func(j job) bool {
		text := j.text()
		configuresCache := t.ownCache != "" && ownCache.MatchString(text)
		hasOwnCache := len(j.Spec.BuildCache) > 0 || configuresCache
		return hasOwnCache || !use.MatchString(text)
	})
}

// text returns the images, variables and steps of a job, for searching.
func (j job) text() string {
	parts := []string{j.Spec.Image}
	addEnv := func(env map[string]string) {
		parts = slices.AppendSeq(slices.AppendSeq(parts, maps.Keys(env)), maps.Values(env))
	}

	addEnv(j.Spec.Env)
	parts = append(parts, j.Spec.Secrets...)
	if runtime := j.Spec.StepRuntime(); runtime != nil {
		parts = append(parts, strings.NewReplacer(`\n`, "\n", `\t`, "\t").Replace(runtime.Program)) // it is JSON
	}
	for _, step := range j.Spec.Steps {
		addEnv(step.Env)
		parts = append(parts, step.Image, step.Runtime.Source())
		parts = append(parts, step.Command...)
	}
	return strings.Join(parts, "\n")
}

// checkBuildCache offers the setting build-cache, unless an admin has chosen a value.
func (c *checker) checkBuildCache() {
	if _, isSet := c.state.Setting(c.head.Repo, settings.BuildCache); isSet {
		return
	}

	var names []string
	var jobs []job
	message := []string{"optional: with the build cache, jobs compile and test only what has changed"}
	for _, tool := range cacheableTools {
		users := tool.usersAmong(c.jobs())
		if len(users) == 0 {
			continue
		}

		names = append(names, tool.name)
		jobs = append(jobs, users...)
		if tool.hint != "" {
			message = append(message, tool.hint)
		}
	}
	if len(names) == 0 {
		return
	}

	c.add(item{
		kind: kindSetting, name: settings.BuildCache, isWarning: true,
		message: strings.Join(append(message, "to hide this item, set it to none"), "; "),
		command: c.command("config", "set", settings.BuildCache, strings.Join(names, ",")),
	}, jobs...)
}
