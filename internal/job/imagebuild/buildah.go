package imagebuild

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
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

// The minor versions of buildah 1.x that change how it must be run.
const (
	oldestVersion          = 28
	findsArgsSince         = 39 // in the cache; it is the oldest version known to do so
	setsBuildPlatformSince = 39 // in FROM; likewise
	checksBindMountsSince  = 44 // for changes, before it reuses a layer
)

// proxyVariables are the only variables of the step that buildah receives. It passes them on to RUN instructions.
var proxyVariables = []string{"HTTP_PROXY", "HTTPS_PROXY", "NO_PROXY", "http_proxy", "https_proxy", "no_proxy"}

// buildah runs the buildah program. Each value from the pipeline is a single argument; no shell is involved.
type buildah struct {
	cfg      *Config
	step     Step
	registry string // the address of the local registry
	layers   *store
	version  int // the minor version, as in 1.28
}

func workPath(name string) string { return filepath.Join(StorageDir, "narwhal", name) }

// configure writes buildah's configuration, and checks its version.
func (b *buildah) configure(ctx context.Context) error {
	if err := errors.Join(
		os.MkdirAll(workPath("tmp"), 0o755), os.MkdirAll(workPath("registries.d"), 0o755),
		os.WriteFile(workPath("roots.pem"), b.cfg.Roots, 0o644),
		os.WriteFile(workPath("registries.conf"), []byte(b.registriesConf()), 0o644),
	); err != nil {
		return fmt.Errorf("configure buildah: %w", err)
	}
	if err := b.selectDriver(ctx); err != nil {
		return err
	}
	output, _ := b.run(ctx, true, "--version")
	_, version, _ := strings.Cut(output, "buildah version ")
	var major int
	if _, err := fmt.Sscanf(version, "%d.%d", &major, &b.version); err != nil || major == 1 && b.version < oldestVersion {
		return configErrorf("the builder needs buildah 1.%d or later, but has %q; change the node's --builder-image",
			oldestVersion, lastLine(output))
	}
	if major > 1 {
		b.version = math.MaxInt
	}
	b.layers.cache.trustBindMounts(b.version >= checksBindMountsSince)
	return nil
}

// selectDriver selects overlayfs if that works in a user namespace, which needs Linux 5.11.
func (b *buildah) selectDriver(ctx context.Context) error {
	var output string
	for _, driver := range []string{"overlay", "vfs"} {
		conf := fmt.Sprintf("[storage]\ndriver = %q\ngraphroot = %q\nrunroot = %q\n",
			driver, workPath(driver), workPath(driver+"-run"))
		if err := os.WriteFile(workPath("storage.conf"), []byte(conf), 0o644); err != nil {
			return fmt.Errorf("configure buildah: %w", err)
		}
		if output != "" {
			b.step.Logf("overlayfs is not available, so each layer is a full copy: %s", lastLine(output))
		}
		var ok bool
		if output, ok = b.run(ctx, true, "images"); ok {
			return nil
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return configErrorf("buildah does not start: %s; check the node's --builder-image", lastLine(output))
}

// registriesConf resolves short names as Docker does, and redirects the registries that need credentials or plain HTTP
// to the proxy. See containers-registries.conf(5).
func (b *buildah) registriesConf() string {
	var conf strings.Builder
	fmt.Fprintf(&conf, "unqualified-search-registries = [\"docker.io\"]\n[[registry]]\nlocation = %q\ninsecure = true\n", b.registry)
	for _, host := range b.cfg.proxiedHosts() {
		fmt.Fprintf(&conf, "[[registry]]\nprefix = %q\nlocation = %q\ninsecure = true\n",
			host, b.registry+"/"+proxyPath+"/"+pathOfHost(host))
	}
	return conf.String()
}

func (b *buildah) run(ctx context.Context, quiet bool, args ...string) (output string, ok bool) {
	global := []string{"--registries-conf=" + workPath("registries.conf"), "--registries-conf-dir=" + workPath("registries.d")}
	return b.step.Exec(ctx, append(global, args...), b.env(), quiet)
}

func (b *buildah) env() []string {
	temp := workPath("tmp")
	if len(b.cfg.Build.Secrets) > 0 { // buildah writes a mounted secret to a temporary file
		temp = MemoryDir
	}
	env := []string{
		"PATH=" + b.step.Path, "HOME=" + workPath(""), "TMPDIR=" + temp, "SSL_CERT_FILE=" + workPath("roots.pem"),
		"CONTAINERS_STORAGE_CONF=" + workPath("storage.conf"), "CONTAINERS_REGISTRIES_CONF=" + workPath("registries.conf"),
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

// build builds the image for the step's platform with the given index. An empty platform is the node's. Platforms share
// no cached images, because buildah before 1.41 ignores the platform when it looks for one.
func (b *buildah) build(ctx context.Context, platform string, index int) (v1.Image, error) {
	const name = "localhost/narwhal:image"
	if index > 0 {
		if output, ok := b.run(ctx, true, "rmi", "--all", "--force"); !ok {
			return nil, fmt.Errorf("remove the images of the previous platform: %s", lastLine(output))
		}
	}
	tag := strconv.Itoa(index)
	cache := cacheRepositoryPrefix + tag
	b.preload(ctx, cache)
	if output, ok := b.run(ctx, false, b.buildArgs(platform, name, b.repository(cache))...); !ok {
		return nil, buildError(output, platform)
	}
	if output, ok := b.run(ctx, true, "push", "--quiet", name, "docker://"+b.repository(imageRepository)+":"+tag); !ok {
		return nil, fmt.Errorf("export the built image: %s", lastLine(output))
	}
	image, err := b.layers.image(manifestFile(imageRepository, tag))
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
	if b.cfg.Build.NoCache || b.version >= findsArgsSince {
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
	args := []string{"build", "--isolation=chroot", "--format=docker", "--layers", "--tag=" + name,
		"--file=" + filepath.Join(b.step.Workspace, spec.File)}
	if platform != "" {
		args = append(args, "--platform="+platform)
	}
	if platform != "" && b.version < setsBuildPlatformSince {
		args = append(args, "--build-arg=BUILDPLATFORM=linux/"+runtime.GOARCH)
	}
	if spec.Target != "" {
		args = append(args, "--target="+spec.Target)
	}
	if !spec.NoCache {
		args = append(args, "--cache-from="+cache, "--cache-to="+cache)
	}
	for _, key := range slices.Sorted(maps.Keys(spec.Args)) {
		args = append(args, "--build-arg="+key+"="+spec.Args[key])
	}
	for _, key := range slices.Sorted(maps.Keys(spec.Labels)) {
		args = append(args, "--label="+key+"="+spec.Labels[key])
	}
	for i, id := range slices.Sorted(maps.Keys(spec.Secrets)) {
		args = append(args, "--secret=id="+id+",env="+secretVariable(i))
	}
	return append(args, filepath.Join(b.step.Workspace, spec.Context))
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
