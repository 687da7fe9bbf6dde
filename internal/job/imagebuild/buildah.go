package imagebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/partial"
)

// maxMessage is the length of the longest line of buildah's output that becomes a step's message. A longer line is not
// shortened, because a shortened secret could not be masked.
const maxMessage = 400

// proxyVariables are the only variables of the step that buildah receives. It passes them on to RUN instructions.
var proxyVariables = []string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy"}

// buildah runs the buildah program. Each value from the pipeline is a single argument; no shell is involved.
type buildah struct {
	cfg      *Config
	step     Step
	registry string // the address of the local registry
	layers   *store
	dir      string // for buildah's configuration and storage

	// The remaining fields are set by configure.
	version Version
	context string // the directory to build
	noCache bool   // reusing a layer could give a wrong image
}

// workDir is the directory for all files of a build, except the layer cache.
const workDir = StorageDir + "/narwhal"

func (b *buildah) path(name string) string { return filepath.Join(b.dir, name) }

// configure writes buildah's configuration, and checks that its version can run the build.
func (b *buildah) configure(ctx context.Context) error {
	if err := errors.Join(
		os.MkdirAll(b.path("tmp"), 0o755), os.MkdirAll(b.path("registries.d"), 0o755),
		os.WriteFile(b.path("roots.pem"), b.cfg.Roots, 0o644),
		os.WriteFile(b.path("registries.conf"), []byte(b.cfg.registriesConf(b.registry)), 0o644),
		b.writeStorageConf("overlay"),
	); err != nil {
		return fmt.Errorf("configure buildah: %w", err)
	}
	if b.cfg.PullNever {
		if err := b.writePolicy(); err != nil {
			return err
		}
	}

	output, _ := b.run(ctx, true, "--version")
	var err error
	if b.version, err = ParseVersion(output); err != nil {
		return fmt.Errorf("%w; change the node's --builder-image", err)
	}
	b.layers.cache.trustBindMounts(b.version.minor >= checksBindMountsSince)
	if err := b.selectDriver(ctx); err != nil {
		return err
	}
	return b.adaptToDockerfile(ctx)
}

func (b *buildah) writeStorageConf(driver string) error {
	conf := fmt.Appendf(nil, "[storage]\ndriver = %q\ngraphroot = %q\nrunroot = %q\n", driver, b.path(driver), b.path(driver+"-run"))
	return os.WriteFile(b.path("storage.conf"), conf, 0o644)
}

// selectDriver keeps overlayfs if that works in a user namespace, which needs Linux 5.11. Otherwise it selects vfs.
func (b *buildah) selectDriver(ctx context.Context) error {
	overlayOutput, ok := b.run(ctx, true, "images")
	if ok {
		return nil
	}
	if err := b.writeStorageConf("vfs"); err != nil {
		return fmt.Errorf("configure buildah: %w", err)
	}
	if output, ok := b.run(ctx, true, "images"); !ok {
		return configErrorf("buildah does not start: %s; check the node's --builder-image", lastLine(output))
	}
	if b.version.minor >= overlaysContextSince {
		return configErrorf("%s needs overlayfs in a user namespace, which does not work on this node (%s); "+
			"use Linux 5.11 or later, or a --builder-image with buildah before 1.%d",
			b.version, lastLine(overlayOutput), overlaysContextSince)
	}
	b.step.Logf("overlayfs is not available, so each layer is a full copy: %s", lastLine(overlayOutput))
	return nil
}

// adaptToDockerfile works around the faults of buildah's version that affect the Dockerfile, or returns an error.
func (b *buildah) adaptToDockerfile(ctx context.Context) error {
	spec := &b.cfg.Build
	file, err := readDockerfile(filepath.Join(b.step.Workspace, spec.File))
	if err != nil {
		return err
	}
	if err := b.version.checkSyntax(file); err != nil {
		return err
	}
	if fault := b.version.cacheFault(file); fault != "" {
		b.noCache = true
		b.step.Logf("building without the layer cache, because %s", fault)
	}
	b.context = filepath.Join(b.step.Workspace, spec.Context)
	if b.version.minor >= overlaysContextSince || !file.mountsFileOf(b.context) {
		return nil
	}
	b.step.Logf("copying the context, because %s cannot mount a file of a read-only one (fixed in 1.%d)",
		b.version, overlaysContextSince)
	b.context = b.path("context")
	if err := copyContext(ctx, b.step.Workspace, spec.Context, b.context); err != nil {
		return fmt.Errorf("copy the context: %w", err)
	}
	return nil
}

func (b *buildah) run(ctx context.Context, quiet bool, args ...string) (output string, ok bool) {
	return b.step.Exec(ctx, append(b.globalArgs(), args...), b.env(), quiet)
}

func (b *buildah) globalArgs() []string {
	return []string{"--registries-conf=" + b.path("registries.conf"), "--registries-conf-dir=" + b.path("registries.d")}
}

func (b *buildah) env() []string {
	temp := b.path("tmp")
	if len(b.cfg.Build.Secrets) > 0 { // buildah writes a mounted secret to a temporary file
		temp = MemoryDir
	}
	env := []string{
		"PATH=" + b.step.Path, "HOME=" + b.path(""), "TMPDIR=" + temp, "SSL_CERT_FILE=" + b.path("roots.pem"),
		"CONTAINERS_STORAGE_CONF=" + b.path("storage.conf"), "CONTAINERS_REGISTRIES_CONF=" + b.path("registries.conf"),
	}
	for _, name := range proxyVariables {
		if value := b.step.Getenv(name); value != "" {
			env = append(env, name+"="+value)
		}
	}
	for i, id := range slices.Sorted(maps.Keys(b.cfg.Build.Secrets)) {
		env = append(env, secretVariable(i)+"="+b.step.Getenv(b.cfg.Build.Secrets[id]))
	}
	return env
}

// secretVariable names the variable that passes a secret to buildah. The secret's own name could be one that buildah
// interprets.
func secretVariable(index int) string { return "NARWHAL_SECRET_" + strconv.Itoa(index) }

// sharedNetwork tells buildah that a process has the builder's network, as it always does in a chroot. Otherwise buildah
// replaces the engine's name server, which is on loopback, with public ones.
const sharedNetwork = "--network=host"

// builtImage is buildah's name for the result of a build.
const builtImage = "localhost/narwhal:image"

// build builds the image for the step's platform with the given index. An empty platform is the node's. Platforms share
// no cached images, because buildah before 1.41 ignores the platform when it looks for one.
func (b *buildah) build(ctx context.Context, platform string, index int) (v1.Image, error) {
	if index > 0 || b.cfg.OnRequest { // an earlier request may have used other base images
		if output, ok := b.run(ctx, true, "rmi", "--all", "--force"); !ok {
			return nil, fmt.Errorf("remove the images of the previous build: %s", lastLine(output))
		}
	}
	tag := strconv.Itoa(index)
	cache := cacheRepositoryPrefix + tag
	b.preload(ctx, cache)
	if output, ok := b.run(ctx, false, b.buildArgs(platform, builtImage, b.repository(cache))...); !ok {
		return nil, buildError(output, platform)
	}
	if output, ok := b.run(ctx, true, "push", "--quiet", builtImage, "docker://"+b.repository(imageRepository)+":"+tag); !ok {
		return nil, fmt.Errorf("export the built image: %s", lastLine(output))
	}
	image, err := b.layers.image(manifestFile(imageRepository, tag))
	if err == nil {
		err = errors.Join(image.addLabels(b.cfg.Build.Labels), image.annotate(b.cfg.annotations()))
	}
	if err != nil {
		return nil, fmt.Errorf("read the built image: %w", err)
	}
	return partial.CompressedToImage(image)
}

// repository returns the full name of a repository of the store.
func (b *buildah) repository(name string) string { return b.registry + "/" + storePath + "/" + name }

// preload pulls the cache entries of ARG instructions. Buildah 1.28 looks for those only among its local images, and a miss
// invalidates the rest of the stage.
func (b *buildah) preload(ctx context.Context, cache string) {
	if b.cfg.Build.NoCache || b.noCache || b.version.minor >= findsArgsSince {
		return
	}
	b.layers.cache.ignoreReads(true)
	defer b.layers.cache.ignoreReads(false)
	for _, tag := range b.layers.argEntries(cache) {
		b.run(ctx, true, "pull", "--quiet", b.repository(cache)+":"+tag) // after a failure, the instructions run
	}
}

func (b *buildah) buildArgs(platform, name, cache string) []string {
	spec := &b.cfg.Build
	// Docker's format has HEALTHCHECK and SHELL, which the OCI format lacks.
	args := []string{"build", "--isolation=chroot", sharedNetwork, "--format=docker", "--layers", "--tag=" + name,
		"--file=" + filepath.Join(b.step.Workspace, spec.File)}
	if platform != "" {
		args = append(args, "--platform="+platform)
	}
	if platform != "" && b.version.minor < setsBuildPlatformSince {
		args = append(args, "--build-arg=BUILDPLATFORM=linux/"+runtime.GOARCH)
	}
	if b.cfg.PullNever {
		args = append(args, "--signature-policy="+b.path("policy.json"))
	}
	if spec.Target != "" {
		args = append(args, "--target="+spec.Target)
	}
	if b.noCache {
		args = append(args, "--no-cache") // also for the layers of an earlier stage
	} else if !spec.NoCache {
		args = append(args, "--cache-from="+cache, "--cache-to="+cache)
	}
	for _, key := range slices.Sorted(maps.Keys(spec.Args)) {
		args = append(args, "--build-arg="+key+"="+spec.Args[key])
	}
	for i, id := range slices.Sorted(maps.Keys(spec.Secrets)) {
		args = append(args, "--secret=id="+id+",env="+secretVariable(i))
	}
	return append(args, b.context)
}

// buildError explains a failed build from the end of buildah's output.
func buildError(output, platform string) error {
	foreign := platform != "" && strings.Split(platform, "/")[1] != runtime.GOARCH
	if foreign && strings.Contains(strings.ToLower(output), "exec format error") {
		return configErrorf("a RUN instruction for %s needs emulation, which this %s node lacks; install qemu-user-static "+
			"on the node, or cross-compile in a stage with FROM --platform=$BUILDPLATFORM", platform, runtime.GOARCH)
	}
	return errors.New(strings.TrimPrefix(lastLine(output), "Error: "))
}

// lastLine returns buildah's error message. The program that re-executed itself may log the exit status after it.
func lastLine(output string) string {
	lines := strings.Split(strings.TrimSpace(output), "\n")
	line := lines[len(lines)-1]
	for _, earlier := range lines {
		if strings.HasPrefix(earlier, "Error") {
			line = earlier
		}
	}
	if line == "" || len(line) > maxMessage {
		return "buildah failed; see the job log"
	}
	return line
}
