// Package imagebuild runs a build step. It is used by the first process of the builder's container, which starts buildah
// and does all authenticated communication with registries.
//
// Invariant: registry credentials exist only in this process's memory. A RUN instruction has the same user, process
// table and network as buildah, and can leave its chroot, so buildah is not trusted with them either. Instead, buildah
// pulls through a read-only proxy and writes its results to a registry on loopback, from which this process pushes the
// image to the step's tags.
//
// Start reading at Builder.Run.
package imagebuild

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"

	"github.com/codepr/narwhal/internal/job/registry"
	"github.com/codepr/narwhal/internal/lib/tlstrust"
	"github.com/codepr/narwhal/pipeline"
)

// Mount points in the builder's container.
const (
	// StorageDir must be a volume: buildah cannot use overlayfs on top of the container's own overlay.
	StorageDir = "/var/lib/containers"
	// LayersDir holds the layer cache, or with OnRequest one for each Request.Cache. It is mounted only if it is used.
	LayersDir = jobDir + "/layers"
	// jobDir contains the mounts of narwhal's binary and of the job's files.
	jobDir = "/narwhal"
	// MemoryDir must be a tmpfs without nosuid, nodev and noexec. Buildah 1.28 cannot mount a secret from it otherwise.
	MemoryDir = "/dev/shm"
)

// ChangedFile exists in the layer cache if a build has added to it.
const ChangedFile = ".changed"

// Config is the node's description of a build step. It does not pass through the job's container, so a job cannot
// change the tags that the credentials are used for.
type Config struct {
	Build pipeline.ImageBuild `json:"build"`
	// The builder also trusts the roots of its image.
	registry.Access

	// OnRequest replaces Build with a Request for each run. The job then chooses the tags, so Logins are only for pulls.
	OnRequest bool `json:"on_request,omitempty"`
	// Launcher is the command line that starts a Program in an image; see Step.Launch.
	Launcher []string `json:"launcher,omitempty"`

	request        Request
	baseRegistries []string // only with PullNever
	pullLogins     map[string]registry.Login
}

// Builder runs one build step, possibly several times.
type Builder struct{ cfg Config }

// New reads a Config in JSON. It must be called before any build, which could change the image's certificates.
func New(config io.Reader) (*Builder, error) {
	var cfg Config
	if json.NewDecoder(config).Decode(&cfg) != nil { // the error could quote a password
		return nil, errors.New("the builder did not receive its configuration from the node")
	}
	cfg.Roots = tlstrust.Join(tlstrust.SystemRoots(), cfg.Roots)
	return &Builder{cfg}, nil
}

// Step connects a build to its step.
type Step struct {
	Workspace string
	Path      string                   // the builder image's PATH
	Getenv    func(name string) string // returns a variable or a secret of the step
	Logf      func(format string, args ...any)
	// Exec runs buildah, and reports whether it succeeded. It returns the end of the output, which also goes to the job
	// log unless quiet is set.
	Exec func(ctx context.Context, args, env []string, quiet bool) (output string, ok bool)
	// Launch is like Exec, for a command that starts Config.Launcher. It passes argv and the step's variables to the
	// launcher's standard input, so that no secret is in an argument or on a disk.
	Launch func(ctx context.Context, args, env, argv []string) (ok bool)
}

// Result identifies a built image or manifest list.
type Result struct {
	Digest string
	Image  string // NAME@DIGEST, with the name of the first tag; empty if it was not pushed
	ID     string `json:",omitempty"` // the digest of the image's configuration; empty for a manifest list
}

// ConfigError is a failure that a retry cannot fix, because the pipeline or the node must change.
type ConfigError string

func (e ConfigError) Error() string { return string(e) }

func configErrorf(format string, args ...any) error { return ConfigError(fmt.Sprintf(format, args...)) }

// Run builds the image for each platform, and pushes the result if the step asks for that.
func (b *Builder) Run(ctx context.Context, step Step) (Result, error) {
	spec := &b.cfg.Build
	for _, name := range spec.OmittedTags {
		step.Logf("omitting %s, because a reference in its tag is empty in this build", name)
	}
	if err := checkSources(step.Workspace, spec); err != nil {
		return Result{}, err
	}
	if err := checkNamespaces(); err != nil {
		return Result{}, err
	}
	if b.cfg.PullNever {
		file, err := readDockerfile(filepath.Join(step.Workspace, spec.File))
		if err != nil {
			return Result{}, err
		}
		b.cfg.baseRegistries = BaseRegistries(file.text, spec.Args)
	}

	registries := newRegistries(&b.cfg, step.Getenv)
	defer registries.Close()
	if spec.Push {
		if err := registries.checkPush(ctx, spec.Tags); err != nil {
			return Result{}, err
		}
	}
	layers, err := openStore(b.cfg.storeDir())
	if err != nil {
		return Result{}, err
	}
	defer layers.close()
	images, err := b.buildAll(ctx, step, layers, registries)
	if err != nil {
		return Result{}, err
	}
	var result Result
	if b.cfg.request.Program == nil {
		result, err = publish(ctx, step, &b.cfg, registries, images)
	}
	if err == nil && !spec.NoCache {
		if err := layers.prune(); err != nil {
			step.Logf("cannot update the layer cache: %v", err)
		}
	}
	return result, err
}

// temporaryStore holds the layers of a build without a cache.
const temporaryStore = workDir + "/layers"

func (c *Config) storeDir() string {
	if c.Build.NoCache {
		return temporaryStore
	}
	return filepath.Join(LayersDir, c.request.Cache)
}

// checkSources reports a missing context or Dockerfile. An earlier step may have created them, so the plan cannot.
func checkSources(workspace string, spec *pipeline.ImageBuild) error {
	if info, err := os.Stat(filepath.Join(workspace, spec.Context)); err != nil || !info.IsDir() {
		return configErrorf("build.context: %q is not a directory in the workspace", spec.Context)
	}
	if info, err := os.Stat(filepath.Join(workspace, spec.File)); err != nil || !info.Mode().IsRegular() {
		return configErrorf("build.file: %q is not a file in the workspace; the path is relative to the repository root",
			spec.File)
	}
	return nil
}

// buildAll returns one image for each platform. Their blobs are in layers.
func (b *Builder) buildAll(ctx context.Context, step Step, layers *store, registries *registries) ([]v1.Image, error) {
	pulls := &proxy{registries: registries, logf: step.Logf}
	local, err := startLocalRegistry(layers, pulls)
	if err != nil {
		return nil, err
	}
	defer local.stop()
	tool := &buildah{cfg: &b.cfg, step: step, registry: local.address, layers: layers, dir: workDir}
	if err := tool.configure(ctx); err != nil {
		return nil, err
	}
	platforms := b.cfg.Build.Platforms
	if len(platforms) == 0 {
		platforms = []string{""}
	}
	var images []v1.Image
	for i, platform := range platforms {
		if platform != "" {
			step.Logf("building for %s", platform)
		}
		image, err := tool.build(ctx, platform, i)
		if err != nil {
			return nil, pulls.explainRefusal(err)
		}
		images = append(images, image)
	}
	if b.cfg.request.Program != nil {
		return images, tool.runProgram(ctx, images[0])
	}
	return images, nil
}

// publish joins the images if there are several, and pushes the result.
func publish(ctx context.Context, step Step, cfg *Config, to *registries, images []v1.Image) (Result, error) {
	spec := &cfg.Build
	manifest, err := join(images, spec.Platforms, cfg.request.IndexAnnotations)
	if err != nil {
		return Result{}, err
	}
	digest, err := manifest.Digest()
	if err != nil {
		return Result{}, fmt.Errorf("read the built image: %w", err)
	}
	result := Result{Digest: digest.String()}
	if id, err := images[0].ConfigName(); err == nil && len(images) == 1 {
		result.ID = id.String()
	}
	if !spec.Push {
		step.Logf(`built %s; it is not pushed, because the step has no "push: true"`, digest)
		return result, nil
	}
	for _, tag := range spec.Tags {
		if err := to.push(ctx, tag, manifest); err != nil {
			return Result{}, err
		}
		if cfg.request.ByDigest {
			tag = withoutTag(tag)
		}
		step.Logf("pushed %s@%s", tag, digest)
	}
	result.Image = withoutTag(spec.Tags[0]) + "@" + result.Digest
	return result, nil
}

func withoutTag(name string) string { return name[:strings.LastIndexByte(name, ':')] }
