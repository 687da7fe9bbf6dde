package pipeline

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

const (
	maxBuildValues = 100 // entries in each of args and labels
	maxPlatforms   = 16
	maxTags        = 32
	// maxBuildText limits the total size of args and labels, which are passed to the builder as arguments.
	maxBuildText = 96 << 10
)

var buildSection = &section{id: "build", where: `in "build"`, fields: []field{
	{"context", text, "The directory to build, relative to the workspace; default is the workspace."},
	{"file", text, "The Dockerfile, relative to the workspace; default is Dockerfile in the context."},
	{"target", text, "The stage to build; default is the last."},
	{"args", textMap, "Values for the ARG instructions."},
	{"secrets", either(texts, textMap), "Secrets for RUN --mount=type=secret: a list of names, or names by mount ID."},
	{"labels", textMap, "Labels of the image."},
	{"platforms", textOrTexts, "Platforms such as linux/arm64; several are joined into one manifest list."},
	{"cache", boolean, "Reuse the layers of earlier builds; default true."},
	{"tags", textOrTexts, "Names of the image, such as registry.example/api:1.0."},
	{"push", boolean, "Push the image to its tags; default false."},
}}

var textMap = &shape{kind: isMap, elem: text, names: anyNames}

// buildStepKeys lists the keys that a step with "build" may have.
var buildStepKeys = []string{"build", "name", "id", "if", "needs", "when", "env", "timeout", "retry", "allow_failure", "checkpoint"}

// buildStep reads the "build" key of a step, after the step's other keys. It reports whether the step has that key.
func (r *reader) buildStep(step *Step, all []entry) bool {
	i := slices.IndexFunc(all, func(e entry) bool { return e.key == "build" })
	if i < 0 {
		return false
	}
	for _, e := range all {
		switch {
		case e.key == "secrets":
			r.errorf(e.at, `step: move "secrets" into "build"; RUN instructions get them with --mount=type=secret`)
		case !slices.Contains(buildStepKeys, e.key):
			r.errorf(e.at, `step: %q is not allowed with "build", which runs in the node's builder image`, e.key)
		}
	}
	read := func() { step.Build = r.build(all[i].value) }
	if step.Skip != "" { // for example, its tag is empty because the build is not of a git tag
		r.ignoreErrors(read)
	} else {
		read()
	}
	step.Shell, step.Secrets = ShellSh, slices.Compact(slices.Sorted(maps.Values(step.Build.Secrets)))
	return true
}

// build reads a map, or the path of the context.
func (r *reader) build(n *yaml.Node) *ImageBuild {
	b, cache := &ImageBuild{}, true
	all := []entry{{key: "context", at: n, value: n}}
	if n.Kind != yaml.ScalarNode || isNull(n) {
		all, _ = r.fields(n, "build", buildSection)
	}
	for _, e := range all {
		r.buildSetting(b, &cache, e)
	}
	b.Context = cmp.Or(b.Context, ".")
	b.File = cmp.Or(b.File, path.Join(b.Context, "Dockerfile"))
	b.NoCache = !cache
	switch {
	case b.Push && !hasEntry(all, "tags"):
		r.errorf(n, `build: "push" needs "tags", such as [registry.example/api:latest]`)
	case textSize(b.Args)+textSize(b.Labels) > maxBuildText:
		r.errorf(n, "build: args and labels exceed %d KiB; put large values into a file in the context", maxBuildText>>10)
	}
	if i := slices.IndexFunc(all, func(e entry) bool { return e.key == "tags" }); i >= 0 {
		b.Tags, b.OmittedTags = r.imageTags(all[i].value, b.Push)
	}
	return b
}

func (r *reader) buildSetting(b *ImageBuild, cache *bool, e entry) {
	switch e.key {
	case "context":
		b.Context = r.buildPath(e.value, "build.context")
	case "file":
		b.File = r.buildPath(e.value, "build.file")
	case "target":
		if s, ok := r.line(e.value, "build.target", maxNameLen); ok && !matches(s, "a0_", "a0_.-", maxNameLen) {
			r.errorf(e.value, "build.target: %s is not the name of a stage", quote(s))
		} else {
			b.Target = s
		}
	case "args":
		b.Args = r.buildValues(e.value, "build.args")
	case "labels":
		b.Labels = r.buildValues(e.value, "build.labels")
	case "secrets":
		b.Secrets = r.buildSecrets(e.value)
	case "platforms":
		b.Platforms = r.platforms(e.value)
	case "cache":
		r.boolean(cache, e.value, "build.cache")
	case "push":
		r.boolean(&b.Push, e.value, "build.push")
	}
}

// buildPath reads a path in the workspace.
func (r *reader) buildPath(n *yaml.Node, keyPath string) string {
	s, ok := r.line(n, keyPath, maxPathLen)
	if !ok {
		return ""
	}
	if clean := path.Clean(s); isInside(clean) && !strings.Contains(s, "://") {
		return clean
	}
	r.errorf(n, "%s: %s is not in the workspace; write a path relative to the repository root", keyPath, quote(s))
	return ""
}

// buildValues reads args or labels.
func (r *reader) buildValues(n *yaml.Node, keyPath string) map[string]string {
	all, _ := r.entries(n, keyPath)
	if len(all) > maxBuildValues {
		r.errorf(all[maxBuildValues].at, "%s: too many entries; the limit is %d", keyPath, maxBuildValues)
		return nil
	}
	var values map[string]string
	for _, e := range all {
		if !matches(e.key, "a0_", "a0_./-", 255) {
			r.errorf(e.at, "%s: invalid name %s; use letters, digits and _ . / -", keyPath, quote(e.key))
		} else if s, ok := r.scalar(e.value, keyPath+"."+e.key, "a string"); ok {
			values = overlay(values, map[string]string{e.key: s})
		}
	}
	return values
}

func textSize(values map[string]string) (size int) {
	for name, value := range values {
		size += len(name) + len(value)
	}
	return size
}

// buildSecrets returns the names of secrets by mount ID. In a list, a secret's ID is its name.
func (r *reader) buildSecrets(n *yaml.Node) (secrets map[string]string) {
	if n.Kind != yaml.MappingNode {
		for _, name := range r.secrets(n) {
			secrets = overlay(secrets, map[string]string{name: name})
		}
		return secrets
	}
	all, _ := r.entries(n, "build.secrets")
	if len(all) > maxSecrets {
		r.errorf(all[maxSecrets].at, "build.secrets: too many entries; the limit is %d", maxSecrets)
		return nil
	}
	for _, e := range all {
		if !matches(e.key, "a0_", "a0_.-", maxNameLen) {
			r.errorf(e.at, "build.secrets: invalid ID %s; use letters, digits and _ . -", quote(e.key))
			continue
		}
		for _, name := range r.secrets(&yaml.Node{Kind: yaml.SequenceNode, Content: []*yaml.Node{e.value}}) {
			secrets = overlay(secrets, map[string]string{e.key: name})
		}
	}
	return secrets
}

// platforms reads a list of platforms. An entry may hold several, separated by commas, as in Docker's --platform.
func (r *reader) platforms(n *yaml.Node) (all []string) {
	for _, item := range r.oneOrMore(n, "build.platforms", maxPathLen, maxPlatforms) {
		for platform := range strings.SplitSeq(item.text, ",") {
			if platform = strings.TrimSpace(platform); !isPlatform(platform) {
				r.errorf(item.at, "build.platforms: expected a platform such as linux/amd64 or linux/arm/v7, found %s",
					quote(platform))
			} else if !slices.Contains(all, platform) {
				all = append(all, platform)
			}
		}
	}
	if len(all) > maxPlatforms {
		r.errorf(n, "build.platforms: too many entries; the limit is %d", maxPlatforms)
	}
	return all
}

func isPlatform(s string) bool {
	parts := strings.Split(s, "/")
	return parts[0] == "linux" && (len(parts) == 2 || len(parts) == 3) && s == strings.ToLower(s) &&
		!slices.ContainsFunc(parts, func(part string) bool { return !matches(part, "a0", "a0_.", 16) })
}

// write adds the build to the description of its step. b may be nil.
func (b *ImageBuild) write(row func(key, value string)) {
	if b == nil {
		return
	}
	row("build", b.File+" in "+b.Context+prefixed(", target ", b.Target))
	row("platforms", strings.Join(b.Platforms, ", "))
	row("args", assignments(b.Args))
	row("labels", assignments(b.Labels))
	row("mounts", assignments(b.Secrets))
	if b.NoCache {
		row("cache", "off")
	}
	if b.Push {
		row("push", strings.Join(b.Tags, ", "))
	} else {
		row("tags", strings.Join(b.Tags, ", "))
	}
}
