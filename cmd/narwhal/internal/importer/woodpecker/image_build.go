package woodpecker

import (
	"cmp"
	"io/fs"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/condition"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// imageBuild replaces a plugin that builds an image with a build step. If a setting has no equivalent, the step stays a
// plugin. It is then privileged, as it is on the server, because the plugin starts a Docker engine.
func (w *workflow) imageBuild(s *step, image string) {
	var kaniko, cloud bool
	switch image {
	case "plugins/kaniko", "woodpeckerci/plugin-kaniko", "banzaicloud/drone-kaniko":
		kaniko = true
	case "plugins/ecr", "plugins/gcr", "plugins/gar", "plugins/acr", "plugins/heroku":
		cloud = true
	case "plugins/docker", "plugins/buildx":
	default:
		if !strings.HasSuffix(image, "docker-buildx") {
			return
		}
	}
	b := builder{workflow: w, kaniko: kaniko, prefixesRegistry: kaniko && image != "plugins/kaniko"}
	b.read(s)
	if cloud {
		b.obstacle = "the login to the registry"
	}
	if b.obstacle != "" {
		s.Privileged = s.Privileged || !kaniko && !s.Docker
		w.Note(s.at, "the step "+draft.Quote(s.Name)+` stays a plugin, because "build" has no equivalent of `+
			b.obstacle)
		return
	}
	build := b.finish(s)
	*s.Step = draft.Step{Name: s.Name, AllowFailure: s.AllowFailure, Build: &build}
	if len(b.ignored) > 0 {
		w.Note(s.at, "these settings are left out, because they do not change the image: "+
			strings.Join(b.ignored, ", "))
	}
	if build.Push != "" {
		w.Note(s.at, `store the credentials for `+draft.Quote(cmp.Or(b.registry, "docker.io"))+
			` with "narwhal registry set"; the plugin's automatic labels are not added`)
	}
}

// builder reads the settings of a plugin that builds an image.
type builder struct {
	*workflow
	kaniko           bool
	prefixesRegistry bool // the plugin puts the registry before the repository
	build            draft.Build
	registry         string
	repos, tags      []draft.Text
	autoTag, dryRun  bool
	ignored          []string
	obstacle         string // something that a build step cannot do
}

func (b *builder) read(s *step) {
	for _, v := range s.Settings {
		b.setting(strings.ReplaceAll(strings.ToLower(v.Name), "-", "_"), v)
	}
	for _, v := range s.Env {
		if !slices.Contains([]string{"DOCKER_USERNAME", "DOCKER_PASSWORD", "DOCKER_BUILDKIT"}, v.Name) {
			b.obstacle = "the variable " + v.Name
		}
	}
	_, err := fs.Stat(b.repo, ".tags")
	outside := func(repo draft.Text) bool { return !strings.HasPrefix(repo.String(), b.registry+"/") }
	switch {
	case err == nil || b.doc.Mentions(".tags"):
		b.obstacle = "the file .tags"
	case s.Docker || s.Volumes != nil || s.Workdir != "":
		b.obstacle = "its volumes or directory"
	case b.repos == nil && !b.dryRun:
		b.obstacle = `the default of "repo"`
	case b.registry != "" && !b.prefixesRegistry && slices.ContainsFunc(b.repos, outside):
		b.obstacle = `a "registry" that differs from the one in "repo"`
	}
}

func (b *builder) setting(name string, v draft.Variable) {
	switch name {
	case "username", "password", "email":
	case "registry":
		host := strings.TrimPrefix(strings.TrimPrefix(b.value(v).String(), "https://"), "http://")
		if b.registry = strings.TrimSuffix(host, "/"); strings.Contains(host, "docker.io") {
			b.registry = ""
		}
	case "repo":
		b.repos = b.list(v)
	case "tags", "tag":
		b.tags = b.list(v)
	case "auto_tag", "default_tags":
		b.autoTag = b.flag(v)
	case "dry_run", "no_push":
		b.dryRun = b.flag(v)
	case "no_cache":
		if b.flag(v) {
			b.build.Cache = "false"
		}
	default:
		b.buildSetting(name, v)
	}
}

func (b *builder) buildSetting(name string, v draft.Variable) {
	switch name {
	case "dockerfile", "containerfile":
		b.build.File = b.path(v)
	case "context":
		b.build.Context = b.path(v)
	case "target":
		b.build.Target = b.value(v)
	case "platforms", "platform":
		b.build.Platforms = b.list(v)
	case "build_args":
		b.build.Args = b.pairs(v)
	case "labels", "custom_labels":
		b.build.Labels = b.pairs(v)
	case "cache", "enable_cache", "cache_from", "cache_to", "cache_repo", "cache_images", "use_cache", "compress",
		"purge", "pull_image", "debug", "quiet", "mtu", "storage_driver", "mirror":
		b.ignored = append(b.ignored, v.Name)
	default:
		b.obstacle = "the setting " + draft.Quote(v.Name)
	}
}

func (b *builder) value(v draft.Variable) draft.Text {
	if v.Secret != "" || v.Nested != nil {
		b.obstacle = "a secret or a list in its settings"
	}
	return v.Value
}

func (b *builder) flag(v draft.Variable) bool {
	if value := b.value(v); value != "true" && value != "false" {
		b.obstacle = "the value of " + draft.Quote(v.Name)
	}
	return v.Value == "true"
}

func (b *builder) path(v draft.Variable) draft.Text {
	name := strings.TrimPrefix(string(b.value(v)), draft.Workspace+"/")
	if path.IsAbs(name) || strings.Contains(name, "://") {
		b.obstacle = "a path outside the workspace"
	}
	return draft.Text(path.Clean(name))
}

// list reads a list, or values that are separated by commas.
func (b *builder) list(v draft.Variable) []draft.Text {
	items := draft.Env{v}
	if v.Nested != nil && !v.Nested.Map {
		items = v.Nested.Items
	}
	var all []draft.Text
	for _, item := range items {
		for part := range strings.SplitSeq(string(b.value(item)), ",") {
			if part = strings.TrimSpace(part); part != "" {
				all = append(all, draft.Text(part))
			}
		}
	}
	return all
}

// pairs reads a map, or a list of NAME=VALUE.
func (b *builder) pairs(v draft.Variable) []draft.Pair {
	var all []draft.Pair
	if v.Nested != nil && v.Nested.Map {
		for _, item := range v.Nested.Items {
			all = append(all, draft.Pair{Name: item.Name, Value: b.value(item)})
		}
		return all
	}
	for _, item := range b.list(v) {
		name, value, ok := strings.Cut(string(item), "=")
		if !ok {
			b.obstacle = "an entry without a value in " + draft.Quote(v.Name)
		}
		all = append(all, draft.Pair{Name: draft.Text(name).String(), Value: draft.Text(value)})
	}
	return all
}

func (b *builder) finish(s *step) draft.Build {
	build := b.build
	// The plugins' Dockerfile is relative to the workspace.
	if context := build.Context; context != "" && context != "." {
		build.File = cmp.Or(build.File, "Dockerfile")
		if b.kaniko && !strings.HasPrefix(string(build.File), string(context)+"/") {
			build.File = context + "/" + build.File
		}
	}
	if b.autoTag {
		b.addAutomaticTags(s)
	}
	if b.tags == nil {
		b.tags = []draft.Text{"latest"}
	}
	for _, repo := range b.repos {
		if b.prefixesRegistry && b.registry != "" {
			repo = draft.Lit(b.registry) + "/" + repo
		}
		for _, tag := range b.tags {
			build.Tags = append(build.Tags, repo+":"+tag)
		}
	}
	if !b.dryRun {
		build.Push = "true"
	}
	return build
}

// addAutomaticTags converts auto_tag. The default branch is "latest", the tag v1.2.3 is 1.2.3, 1.2 and 1, and other
// builds skip the step. A build step omits a name whose tag is empty.
func (b *builder) addAutomaticTags(s *step) {
	b.tags = append(b.tags,
		b.values.Add("IMAGE_TAG", `echo "${NARWHAL_TAG:-latest}" | sed 's/^v//'`),
		b.values.Add("IMAGE_TAG_MINOR", `echo "$NARWHAL_TAG" | sed -En 's/^v?([0-9]+\.[0-9]+)\.[0-9]+$/\1/p'`),
		b.values.Add("IMAGE_TAG_MAJOR", `echo "$NARWHAL_TAG" | sed -En 's/^v?([1-9][0-9]*)\.[0-9]+\.[0-9]+$/\1/p'`))
	s.outcomes = s.outcomes.and(condition.On(condition.Tag).Or(condition.DefaultBranch()))
}
