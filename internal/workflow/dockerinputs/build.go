package dockerinputs

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	docker "github.com/distribution/reference"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// engineBuildInputs lists the inputs of BuildPush for which the builder has no equivalent.
var engineBuildInputs = strings.Fields("add-hosts attests build-contexts cgroup-parent shm-size ssh ulimit")

// Build holds the inputs of BuildPush.
type Build struct {
	// OfCommit is set if Context and File are in a clean copy of the build's commit. File is then relative to Context.
	// Otherwise both are relative to the workspace, or absolute. File may be empty.
	OfCommit      bool
	Context, File string

	Target    string
	Platforms []string
	Args      []string // KEY=VALUE, or the name of a variable
	Labels    map[string]string
	// Annotations are those of each image, and IndexAnnotations those of the manifest list.
	Annotations, IndexAnnotations map[string]string

	// These hold the values, the names of the variables, and the paths of the files of secrets, by ID.
	Secrets, SecretEnvs, SecretFiles map[string]string

	Tags     []string // each has a tag
	Push     bool
	ByDigest bool // a push creates no tags

	NoCache   bool     // no layer is reused
	Cached    bool     // layers are kept for later jobs
	CacheDirs []string // the directories that cache-to names

	pushesAsV1 bool // it has the inputs of version 1, which pushes by default
}

// ErrNoTags is returned by Build.CheckTags.
var ErrNoTags = errors.New(`a push needs a name for the image; set the input "tags"`)

// CheckTags returns an error if the build has nothing to push to. It needs all inputs.
func (b *Build) CheckTags() error {
	switch {
	case b.pushesAsV1:
		return errors.New(`the input "repository" is of version 1, which narwhal cannot run; ` +
			`use a later version with "tags" and "push", after docker/login-action`)
	case b.Push && len(b.Tags) == 0:
		return ErrNoTags
	}
	return nil
}

// ParseBuild reads the inputs of BuildPush. Its errors quote no secret input.
func ParseBuild(with expr.Value) (*Build, error) {
	in := inputs{with}
	b := &Build{File: in.text("file"), Target: in.text("target"), Args: in.lines("build-args"), Labels: pairs(in.lines("labels"))}
	// The order puts the mistakes that the real action also rejects first.
	return b, cmp.Or(
		b.readFlags(in), b.addTags(in.items("tags")), b.readSecrets(in),
		b.readPlatforms(in), b.readContext(in), b.readOutputs(in), b.readAnnotations(in), checkFeatures(in),
	)
}

func checkFeatures(in inputs) error {
	return cmp.Or(
		in.onlyIf("load", "false"), in.onlyIf("provenance", "false"), in.onlyIf("sbom", "false"), in.onlyIf("call", "build"),
		in.onlyIf("network", "default", "host"), in.onlyIf("allow", "network.host"), in.without(engineBuildInputs...),
	)
}

func (b *Build) readFlags(in inputs) error {
	var errPush, errNoCache error
	b.Push, errPush = in.flag("push")
	b.NoCache, errNoCache = in.flag("no-cache")
	_, errPull := in.flag("pull") // the builder always pulls
	_, errLoad := in.flag("load")

	b.pushesAsV1 = in.text("repository") != "" && in.text("push") == ""
	b.NoCache = b.NoCache || in.text("no-cache-filters") != "" // the builder cannot select stages
	b.Cached = !b.NoCache && in.text("cache-from")+in.text("cache-to") != ""
	for _, target := range in.lines("cache-to") {
		if f := fields(target); f["type"] == "local" && f["dest"] != "" {
			b.CacheDirs = append(b.CacheDirs, f["dest"])
		}
	}
	return cmp.Or(errPush, errNoCache, errPull, errLoad)
}

func pairs(list []string) map[string]string {
	values := make(map[string]string, len(list))
	for _, pair := range list {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = value
	}
	return values
}

func (b *Build) addTags(names []string) error {
	for _, text := range names {
		name, err := docker.ParseNormalizedNamed(text)
		if _, hasDigest := name.(docker.Digested); err != nil || hasDigest {
			return fmt.Errorf("%.200q is not a valid image name; write a lower-case name and a tag of letters, digits and _ . -", text)
		}
		if tag := docker.FamiliarString(docker.TagNameOnly(name)); !slices.Contains(b.Tags, tag) {
			b.Tags = append(b.Tags, tag)
		}
	}
	return nil
}

var secretID = lazyregexp.New(`^\w[\w.-]*$`)

func (b *Build) readSecrets(in inputs) error {
	b.Secrets, b.SecretEnvs, b.SecretFiles = pairs(in.lines("secrets")), pairs(in.items("secret-envs")), pairs(in.lines("secret-files"))
	for _, secrets := range []map[string]string{b.Secrets, b.SecretEnvs, b.SecretFiles} {
		maps.DeleteFunc(secrets, func(_, value string) bool { return value == "" }) // as the action does
		for id := range secrets {
			if !secretID.MatchString(id) {
				return errors.New("the ID of a secret has only letters, digits and _ . -; put an entry with line breaks in double quotes")
			}
		}
	}
	return nil
}

var platformName = lazyregexp.New(`^linux/[a-z0-9_]+(/[a-z0-9_.]+)?$`)

func (b *Build) readPlatforms(in inputs) error {
	for _, text := range in.items("platforms") {
		platform := strings.ToLower(text)
		if !strings.Contains(platform, "/") {
			platform = "linux/" + platform
		}
		if !platformName.MatchString(platform) || platform == "linux/local" {
			return EngineError{"platforms", fmt.Sprintf("%.60q", text)}
		}
		b.Platforms = append(b.Platforms, platform)
	}
	return nil
}

// defaultContext matches the template for the build's commit, with an optional subdirectory.
var defaultContext = lazyregexp.New(`^(?:\{\{ *defaultContext *\}\}(?::(.*))?)?$`)

// UsesCommit reports whether a value of the input "context" selects the build's commit instead of the workspace.
func UsesCommit(context string) bool { return defaultContext.MatchString(strings.TrimSpace(context)) }

func (b *Build) readContext(in inputs) error {
	b.Context = in.text("context")
	switch m := defaultContext.FindStringSubmatch(b.Context); {
	case m != nil:
		b.OfCommit, b.Context = true, cmp.Or(m[1], ".")
	case strings.Contains(b.Context, "://"), strings.HasPrefix(b.Context, "git@"):
		return EngineError{"context", "a URL"}
	}
	return nil
}

// readOutputs accepts the exports that only push an image.
func (b *Build) readOutputs(in inputs) error {
	for i, output := range in.lines("outputs") {
		f := fields(output)
		if kind := f["type"]; kind != "image" && kind != "registry" {
			return EngineError{"outputs", fmt.Sprintf("type=%.20s", cmp.Or(kind, "local"))}
		}
		if i > 0 {
			return EngineError{"outputs", "a second entry"}
		}
		for _, key := range slices.Sorted(maps.Keys(f)) {
			if !slices.Contains([]string{"type", "name", "push", "push-by-digest", "name-canonical"}, key) {
				return EngineError{"outputs", fmt.Sprintf("%.60s", key)}
			}
		}
		b.Push = b.Push || f["type"] == "registry" || f["push"] == "true"
		b.ByDigest = f["push-by-digest"] == "true"
		if len(b.Tags) == 0 && f["name"] != "" { // the input "tags" replaces the names
			if err := b.addTags(strings.Split(f["name"], ",")); err != nil {
				return err
			}
		}
	}
	return nil
}

// readAnnotations reads entries of the form [LEVEL[,LEVEL]:]KEY=VALUE.
func (b *Build) readAnnotations(in inputs) error {
	b.Annotations, b.IndexAnnotations = make(map[string]string), make(map[string]string)
	byLevel := map[string]map[string]string{"manifest": b.Annotations, "index": b.IndexAnnotations}
	for _, annotation := range in.lines("annotations") {
		name, value, _ := strings.Cut(annotation, "=")
		levels, key, hasLevel := strings.Cut(name, ":")
		if !hasLevel {
			levels, key = "manifest", name
		}
		for level := range strings.SplitSeq(levels, ",") {
			if byLevel[level] == nil {
				return EngineError{"annotations", fmt.Sprintf("the level %.60q", level)}
			}
			byLevel[level][key] = value
		}
	}
	return nil
}
