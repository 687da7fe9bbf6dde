package executor

// This file prepares build steps. Each runs in a step container of its own, the builder.

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/mount"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/internal/job/imagebuild"
	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// layersDir is the subdirectory of an attempt's directory that has a directory for each layer cache.
const layersDir = "layers"

// BuilderConfig holds the operator's settings for build steps and private engines.
type BuilderConfig struct {
	Image    string // defaults to a tested release of buildah
	AppArmor string // the name of a profile, or "unconfined"; by default narwhal-builder, if that is loaded
	// EngineImage is the image of the jobs' private Docker engines. If it is empty, the node builds one.
	EngineImage string
	// EngineProxy holds the proxy variables for that build, such as http_proxy.
	EngineProxy map[string]string
	// InsecureRegistries lists the registries that may be reached over plain HTTP, as HOST or HOST:PORT.
	InsecureRegistries []string
	// RegistryMirrors lists the mirrors for base images, as [REGISTRY=]HOST[/PATH]. The default registry is Docker Hub.
	RegistryMirrors []string
	// RootsFile names a file of PEM certificates that build steps trust in addition to the system's. It may be empty.
	RootsFile string
}

// Validate returns an error that names the flag of an invalid setting.
func (c BuilderConfig) Validate() error {
	if err := pipeline.CheckImage(c.image()); err != nil {
		return fmt.Errorf("--builder-image: %w", err)
	}
	if err := pipeline.CheckImage(cmp.Or(c.EngineImage, engineBaseImage)); err != nil {
		return fmt.Errorf("--engine-image: %w", err)
	}
	for _, host := range c.InsecureRegistries {
		if !registry.IsHost(host) {
			return fmt.Errorf("--insecure-registry %q: want the registry part of an image name, such as registry.example:5000", host)
		}
	}
	_, err := c.mirrors()
	return err
}

func (c BuilderConfig) image() string { return cmp.Or(c.Image, imagebuild.DefaultImage) }

// formerBuilderImage was the default of 211aa235. It has the same version of buildah.
const formerBuilderImage = "quay.io/buildah/stable:v1.43.2"

// imageOn returns the builder's image on an engine. If that has only the former default, it is used, because the node may
// be unable to pull another.
func (c BuilderConfig) imageOn(ctx context.Context, api client.ImageAPIClient) string {
	if c.image() != imagebuild.DefaultImage {
		return c.image()
	}

	if _, err := api.ImageInspect(ctx, imagebuild.DefaultImage); errdefs.IsNotFound(err) {
		if _, err := api.ImageInspect(ctx, formerBuilderImage); err == nil {
			return formerBuilderImage
		}
	}
	return imagebuild.DefaultImage
}

// profile returns the builder's AppArmor profile, or "" for the engine's default.
func (c BuilderConfig) profile(engine Engine) string {
	return imagebuild.SelectProfile(c.AppArmor, engine.appArmor, os.DirFS("/sys"))
}

func (c BuilderConfig) mirrors() (all []registry.Mirror, err error) {
	for _, text := range c.RegistryMirrors {
		mirror, err := registry.ParseMirror(text)
		if err != nil {
			return nil, fmt.Errorf("--registry-mirror: %w", err)
		}
		all = append(all, mirror)
	}
	return all, nil
}

// LayerCaches returns the caches that hold the layers of a job's build steps. The caller adds them to Task.Caches, and
// restores them if they exist.
func LayerCaches(spec *pipeline.Job) (caches []Cache) {
	ids := spec.LayerCaches()
	for _, i := range slices.Sorted(maps.Keys(ids)) {
		dir := path.Join(containerJobDir, layersDir, ids[i])
		caches = append(caches, Cache{
			Name: "layer cache of " + spec.Steps[i].Build.File, Key: ids[i], File: "layers-" + ids[i] + ".tar.zst",
			Paths: []string{dir + "/blob-*", dir + "/manifest-*"}, OnlyIf: path.Join(dir, imagebuild.ChangedFile),
		})
	}
	return caches
}

func (d *Docker) builderConfig() *BuilderConfig { return cmp.Or(d.cfg.Builder, &BuilderConfig{}) }

// withBuilder returns a copy of t whose build steps have the builder's image, and none of the job's container settings.
func (d *Docker) withBuilder(ctx context.Context, t Task) Task {
	t.builderImage = d.builderConfig().image()
	if needsBuilder := t.Work.Spec.BuildsImages() || dockerUse(t.Work.Spec).Builder; needsBuilder && d.cfg.PullPolicy != PullAlways {
		t.builderImage = d.builderConfig().imageOn(ctx, d.api)
	}
	if !t.Work.Spec.BuildsImages() {
		return t
	}
	spec := *t.Work.Spec
	spec.Steps = slices.Clone(spec.Steps)
	for i := range spec.ImageBuilds() {
		step := &spec.Steps[i]
		step.Image, step.Container, step.Host = t.builderImage, nil, nil
	}
	t.Work.Spec = &spec
	return t
}

// prepareBuilds completes the build steps in spec, and creates the directories of their layer caches.
func (t Task) prepareBuilds(spec *supervise.Task) error {
	for i, prefixes := range buildOutputs(t.Work.Spec) {
		spec.Steps[i].Build = &supervise.ImageBuild{Title: t.Work.Spec.Steps[i].Build.Title(), Outputs: prefixes}
	}
	for _, id := range t.Work.Spec.LayerCaches() {
		if err := t.mkdir(layersDir, 0o755); err != nil {
			return err
		}
		if err := t.mkdir(filepath.Join(layersDir, id), 0o777); err != nil {
			return err
		}
	}
	return nil
}

// buildOutputs returns the prefixes of each build step's outputs, by step index. If there are several build steps, each
// uses its name. The last one that pushes, or else the last one, also sets the outputs without a prefix.
func buildOutputs(spec *pipeline.Job) map[int][]string {
	prefixes, main := make(map[int][]string), -1
	for i, step := range spec.Steps {
		if step.Build != nil {
			prefixes[i] = []string{outputPrefix(step.Name)}
		}
	}
	for i, build := range spec.ImageBuilds() {
		if main < 0 || build.Push || !spec.Steps[main].Build.Push {
			main = i
		}
	}
	switch {
	case main < 0:
	case len(prefixes) == 1:
		prefixes[main] = []string{""}
	default:
		prefixes[main] = append(prefixes[main], "")
	}
	return prefixes
}

func outputPrefix(step string) string {
	const maxLen = 90 // leaves room for "_digest" in the name of an output
	name := strings.Map(func(c rune) rune {
		if pipeline.CheckOutputName(string(c)) != nil {
			return '_'
		}
		return c
	}, step)
	return name[:min(len(name), maxLen)] + "_"
}

// layerMounts returns the mount through which the job's supervisor restores and packs the layer caches.
func (t Task) layerMounts() []mount.Mount {
	if !t.Work.Spec.BuildsImages() || len(t.Work.Spec.LayerCaches()) == 0 {
		return nil
	}
	return []mount.Mount{{Type: mount.TypeBind, Source: filepath.Join(t.Dir, layersDir), Target: path.Join(containerJobDir, layersDir)}}
}

// makeBuilder makes c the builder of step i. It has its own network namespace on the job's network. Other steps can
// therefore neither reach its registry proxy nor write its /etc/hosts.
func (d *Docker) makeBuilder(c *containerSpec, t Task, i int) {
	config := d.buildConfig(t)
	config.Build, c.networkOf = *t.Work.Spec.Steps[i].Build, ""
	d.asBuilder(c, t, config, false)
	if id, ok := t.Work.Spec.LayerCaches()[i]; ok {
		c.mounts = append(c.mounts,
			mount.Mount{Type: mount.TypeBind, Source: filepath.Join(t.Dir, layersDir, id), Target: imagebuild.LayersDir})
	}
}

// asBuilder makes the step container c run the builds of config.
func (d *Docker) asBuilder(c *containerSpec, t Task, config *imagebuild.Config, writesWorkspace bool) {
	c.builder, c.input = true, jsonInput(config)
	c.config.User = "0:0"
	c.config.Entrypoint = d.superviseCommand("--builder", "--satellite", c.name, containerJobDir)
	for k := range c.mounts {
		c.mounts[k].ReadOnly = c.mounts[k].ReadOnly || c.mounts[k].Target == containerWorkspace && !writesWorkspace
	}
	c.mounts = append(c.mounts, mount.Mount{Type: mount.TypeVolume, Target: imagebuild.StorageDir,
		VolumeOptions: &mount.VolumeOptions{NoCopy: true, Labels: labels(t, label.RoleVolume, "")}})
}

// buildConfig returns the parts of a builder's configuration that do not depend on the build.
func (d *Docker) buildConfig(t Task) *imagebuild.Config {
	return &imagebuild.Config{Access: d.registryAccess(t)}
}

// confineBuilder extends a container's settings so that buildah can create a user namespace. Mapping root into it needs
// SETFCAP.
func (d *Docker) confineBuilder(host *container.HostConfig, engine Engine) error {
	profile, err := seccompAllowing(builderSyscalls)
	if err != nil {
		return err
	}
	host.CapAdd = append(slices.Clone(host.CapAdd), "SETFCAP")
	host.SecurityOpt = append(host.SecurityOpt, profile)
	if name := d.builderConfig().profile(engine); name != "" {
		host.SecurityOpt = append(host.SecurityOpt, "apparmor="+name)
	}
	host.Tmpfs = map[string]string{imagebuild.MemoryDir: fmt.Sprintf("exec,suid,dev,mode=1777,size=%d", host.ShmSize)}
	return nil
}
