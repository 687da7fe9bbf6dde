package dockerinputs

// This file adapts the real actions to a private engine. Buildx's default driver needs a privileged container, so they
// use the driver "docker", which builds for one platform and exports only an inline cache.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// MayNeedEngine reports whether the action may need an engine, because of an input whose value is not known yet. It
// leaves out the inputs whose usual values the builder supports.
func (a Action) MayNeedEngine(unknown []string) bool {
	needsEngine := func(name string) bool { return name == "load" || slices.Contains(engineBuildInputs, name) }
	return a == BuildPush && slices.ContainsFunc(unknown, needsEngine)
}

// SelectsOwnBuilder reports whether the inputs of SetupBuildx select a builder that keeps its images out of the engine.
func SelectsOwnBuilder(with expr.Value, unknown []string) bool {
	in := inputs{with}
	isKnown := !slices.Contains(unknown, "driver") && !slices.Contains(unknown, "use")
	return isKnown && in.text("driver") != "docker" && !strings.EqualFold(in.text("use"), "false")
}

// Pushes reports whether the inputs of BuildPush have "push: true".
func Pushes(with expr.Value) bool {
	pushes, _ := inputs{with}.flag("push") // the step reports an invalid value
	return pushes
}

// DriverLimit describes the part of the inputs of BuildPush that the builder supports, and the driver "docker" does not.
// It returns "" if there is none.
func DriverLimit(with expr.Value) string {
	in := inputs{with}
	if len(in.items("platforms")) > 1 {
		return "build for several platforms at once"
	}

	for _, output := range in.lines("outputs") {
		if fields(output)["push-by-digest"] == "true" {
			return "push by digest"
		}
	}
	return ""
}

// MayExceedDriver reports whether DriverLimit reads one of the inputs.
func MayExceedDriver(names []string) bool {
	return slices.Contains(names, "platforms") || slices.Contains(names, "outputs")
}

// WithDockerDriver returns the inputs of SetupBuildx for the driver "docker", and the names of those that then have no
// effect. ok is false if the builder is not to run in a container of the job's engine.
func WithDockerDriver(with expr.Value) (changed expr.Value, ignored []string, ok bool) {
	in := inputs{with}
	if driver := in.text("driver"); driver != "" && driver != "docker-container" || in.text("endpoint") != "" {
		return with, nil, false
	}

	for name := range strings.FieldsSeq(`driver-opts buildkitd-flags buildkitd-config buildkitd-config-inline config config-inline
		append`) {
		if in.text(name) != "" {
			ignored = append(ignored, name)
			with = with.With(name, expr.Str(""))
		}
	}
	if in.text("keep-state") != "" { // the action rejects it for this driver
		with = with.With("keep-state", expr.Str("false"))
	}
	return with.With("driver", expr.Str("docker")), ignored, true
}

// Caches describes the caches that WithoutCacheExports has removed.
type Caches struct {
	Types []string
	Dirs  []string // the directories that they would have created
}

// WithoutCacheExports returns the inputs of BuildPush or of docker/bake-action without the caches that the driver
// "docker" cannot use.
func WithoutCacheExports(with expr.Value) (changed expr.Value, removed Caches) {
	in := inputs{with}
	for _, name := range []string{"cache-from", "cache-to", "set"} {
		var kept []string
		before := len(removed.Types)
		for _, m := range entry.FindAllStringSubmatch(in.text(name), -1) {
			key, value := name, strings.ReplaceAll(m[1], `""`, `"`)+strings.TrimSpace(m[2])
			if name == "set" {
				key, value = bakeOverride(value)
			}
			if !removed.add(key, value) {
				kept = append(kept, m[0])
			}
		}

		if len(removed.Types) > before {
			with = with.With(name, expr.Str(strings.Join(kept, "\n")))
		}
	}

	slices.Sort(removed.Types)
	removed.Types = slices.Compact(removed.Types)
	return with, removed
}

// bakeOverride splits an entry of the form TARGET.KEY=VALUE or TARGET.KEY+=VALUE.
func bakeOverride(text string) (key, value string) {
	key, value, _ = strings.Cut(text, "=")
	_, key, _ = strings.Cut(strings.TrimSuffix(key, "+"), ".")
	return key, value
}

// add adds a cache if the driver cannot use it, and reports whether it did.
func (c *Caches) add(key, value string) bool {
	f := fields(value)
	kind, hasType := f["type"]
	if !hasType {
		kind = "registry" // the short form is the name of an image
	}

	isExport := key == "cache-to" && value != "" && kind != "inline"
	if !isExport && (key != "cache-from" || kind != "gha") {
		return false
	}

	c.Types = append(c.Types, kind)
	if kind == "local" && f["dest"] != "" {
		c.Dirs = append(c.Dirs, f["dest"])
	}
	return true
}
