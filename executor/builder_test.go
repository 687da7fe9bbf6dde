package executor_test

import (
	"archive/tar"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/registrytest"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

// The default is built by `scripts/images.sh buildah`.
var builderImage = flag.String("builder-image", "narwhal/buildah:test", "the builder for the tests of image builds")

// buildEnv is a node with a builder, and a registry for which its jobs have credentials.
type buildEnv struct {
	*harness
	registry *registrytest.Distribution
}

func newBuildEnv(t *testing.T, registry *registrytest.Distribution, insecure ...string) buildEnv {
	needs.Docker(t, "buildah")
	return buildEnv{registry: registry, harness: newDocker(t, func(c *executor.DockerConfig) {
		c.SignIn = "narwhal registry set"
		c.Builder = &executor.BuilderConfig{Image: *builderImage, InsecureRegistries: insecure}
	})}
}

// buildTask returns a task with the steps, in YAML, and a Dockerfile. In both, SECURE and PLAIN are the registry's
// addresses.
func (e buildEnv) buildTask(t *testing.T, steps, dockerfile string) executor.Task {
	t.Helper()
	expand := strings.NewReplacer("SECURE", e.registry.Secure, "PLAIN", e.registry.Plain).Replace
	file, err := pipeline.Read("narwhal.yml", []byte("steps: "+expand(steps)), pipeline.Options{})
	must(t, err)
	plan, err := file.Plan(pipeline.Facts{Repo: "acme/api", Branch: "fix/x", Event: "push"})
	must(t, err)
	task := e.task(t)
	task.Work.Spec.Steps, task.Work.CABundle = plan.Jobs[0].Steps, e.registry.CA
	task.Caches = executor.LayerCaches(task.Work.Spec)
	login := executor.Credentials{Username: registrytest.User, Password: registrytest.Password}
	task.Registries = map[string]executor.Credentials{e.registry.Secure: login, e.registry.Plain: login}
	must(t, os.WriteFile(filepath.Join(task.Workspace, "Dockerfile"), []byte(expand(dockerfile)), 0o644))
	t.Cleanup(func() {
		if log, _ := os.ReadFile(filepath.Join(task.Dir, supervise.LogFile)); t.Failed() {
			t.Logf("job log:\n%s", log)
		}
	})
	return task
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// pass runs a task that must pass.
func (e buildEnv) pass(t *testing.T, task executor.Task) fsm.Outcome {
	t.Helper()
	o := e.run(t, task)
	if o.Status != fsm.Passed {
		t.Fatalf("got %s: %s", o.Status, o.Message)
	}
	return o
}

func (e buildEnv) expectNoLeftovers(t *testing.T) {
	t.Helper()
	must(t, e.ex.(*executor.Docker).RemoveNetwork(t.Context()))
	if left := nodeResources(t, engineClient(t), e.node); len(left) != 0 {
		t.Errorf("leftover resources: %v", left)
	}
}

// pulled returns an image of the registry, and its regular files except busybox.
func (e buildEnv) pulled(t *testing.T, name string) (v1.Image, map[string]string) {
	t.Helper()
	found, err := e.registry.Get(t, name)
	must(t, err)
	image, err := found.Image()
	must(t, err)
	return image, filesOf(t, image)
}

func filesOf(t *testing.T, image v1.Image) map[string]string {
	t.Helper()
	stream := mutate.Extract(image)
	defer func() { _ = stream.Close() }()
	files := make(map[string]string)
	for entries := tar.NewReader(stream); ; {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		must(t, err)
		data, err := io.ReadAll(entries)
		must(t, err)
		if header.Typeflag == tar.TypeReg && header.Name != "bin/busybox" {
			files[header.Name] = string(data)
		}
	}
}

func TestImageBuild(t *testing.T) {
	t.Parallel()
	e := newBuildEnv(t, registrytest.NewDistribution(t))
	task := e.buildTask(t, `
- command: echo generated > input
- name: api image
  build:
    target: runtime
    args: {TEXT: "$(id) 'a b', --x"}
    labels: {note: "a=b, c $HOME"}
    secrets: {token: TOKEN}
    tags: ["SECURE/acme/api:${NARWHAL_BRANCH}", SECURE/acme/copy]
    push: true
- build: {target: compile, secrets: {token: TOKEN}, cache: false}
`, `
FROM SECURE/base:1 AS compile
ARG TEXT
RUN --mount=type=bind,target=/src cp /src/input /output && echo "$TEXT" >> /output
RUN --mount=type=secret,id=token cat /run/secrets/token && wc -c < /run/secrets/token >> /output
FROM SECURE/base:1 AS runtime
COPY --from=compile --chown=1000 /output /output
USER 1000
RUN test -O /output
HEALTHCHECK CMD true
FROM scratch
RUN this stage must not be built
`)
	const token = "the-build-secret"
	task.Secrets = map[string]string{"TOKEN": token}
	o := e.pass(t, task)
	image, files := e.pulled(t, "acme/api:fix-x")
	if want := fmt.Sprintf("generated\n$(id) 'a b', --x\n%d\n", len(token)); files["output"] != want {
		t.Errorf("the image has the output %q, want %q", files["output"], want)
	}
	config, err := image.ConfigFile()
	must(t, err)
	if c := config.Config; c.Labels["note"] != "a=b, c $HOME" || c.Healthcheck == nil || c.User != "1000" {
		t.Errorf("the image has the configuration %+v", c)
	}
	if all := fmt.Sprint(files, config.History) + stepOutput(t, task); strings.Contains(all, token) {
		t.Errorf("the secret is in the image or the log:\n%s", all)
	}
	copied, err := e.registry.Get(t, "acme/copy:latest")
	must(t, err)
	digest := copied.Digest.String()
	if name := e.registry.Secure + "/acme/api@" + digest; o.Outputs["api_image_image"] != name ||
		o.Outputs["api_image_digest"] != digest || o.Outputs["image"] != name || o.Outputs["digest"] != digest ||
		!strings.HasPrefix(o.Outputs["step-3_digest"], "sha256:") || len(o.Outputs) != 5 {
		t.Errorf("the outputs are %q, but the image is %s", o.Outputs, name)
	}
	e.expectNoLeftovers(t)
}

// passLayers gives next the layer cache that an earlier task saved, as the runner does.
func passLayers(t *testing.T, earlier executor.Task, next *executor.Task) {
	t.Helper()
	c := earlier.Caches[0]
	must(t, os.MkdirAll(filepath.Join(next.Dir, executor.InDir), 0o755))
	must(t, os.Link(filepath.Join(earlier.Dir, executor.OutDir, c.File), filepath.Join(next.Dir, executor.InDir, c.File)))
	next.Restore = []executor.Restore{{Name: c.Name, Archive: c.File, Paths: c.Paths}}
}

func TestImageBuildLayerCache(t *testing.T) {
	t.Parallel()
	registry := registrytest.NewDistribution(t)
	build := func(earlier *executor.Task, version, input string) (executor.Task, fsm.Outcome, []string) {
		e := newBuildEnv(t, registry) // each build is on another node
		task := e.buildTask(t, `[{build: {args: {VERSION: `+version+`}, labels: {input: `+input+`}}}]`, `
FROM SECURE/base:1 AS tools
ENV A=b
RUN echo ran-tools; cat /proc/sys/kernel/random/uuid > /tool
FROM SECURE/base:1
COPY --from=tools /tool /tool
ARG VERSION
RUN echo ran-version; echo $VERSION > /version
COPY input /input
RUN echo ran-input`)
		must(t, os.WriteFile(filepath.Join(task.Workspace, "input"), []byte(input), 0o644))
		if earlier != nil {
			passLayers(t, *earlier, &task)
		}
		o := e.pass(t, task)
		return task, o, regexp.MustCompile(`(?m)^ran-\w+$`).FindAllString(stepOutput(t, task), -1)
	}
	first, built, ran := build(nil, "1", "a")
	if len(ran) != 3 {
		t.Fatalf("the first build ran %q", ran)
	}
	same, rebuilt, ran := build(&first, "1", "a")
	if len(ran) != 0 || rebuilt.Outputs["digest"] != built.Outputs["digest"] {
		t.Errorf("an unchanged build ran %q, and gave %q instead of %q", ran, rebuilt.Outputs, built.Outputs)
	}
	if _, err := os.Stat(filepath.Join(same.Dir, executor.OutDir, same.Caches[0].File)); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("an unchanged cache was saved again: %v", err)
	}
	changed, _, ran := build(&first, "1", "b")
	if !slices.Equal(ran, []string{"ran-input"}) {
		t.Errorf("a build with another file ran %q", ran)
	}
	if _, _, ran = build(&changed, "2", "b"); !slices.Equal(ran, []string{"ran-version", "ran-input"}) {
		t.Errorf("a build with another argument ran %q", ran)
	}
}

// Buildah 1.28 would reuse the layer.
func TestImageBuildSeesChangedBindMount(t *testing.T) {
	t.Parallel()
	rebuild(t, newBuildEnv(t, registrytest.NewDistribution(t)), "FROM SECURE/base:1\nRUN --mount=target=/src cp /src/input /output")
}

// TestImageBuildKeepsCredentials looks for the registry's password wherever a RUN instruction, another step or a user of
// the node could come across it.
func TestImageBuildKeepsCredentials(t *testing.T) {
	t.Parallel()
	e, c := newBuildEnv(t, registrytest.NewDistribution(t)), engineClient(t)
	const dump = `env; cat /proc/[0-9]*/environ /proc/[0-9]*/cmdline /dev/shm/* 2>&1 | xargs -0 -n1; ` +
		`if cat /proc/1/maps; then exit 1; fi`
	task := e.buildTask(t, `
- {name: build, build: {tags: [SECURE/api], push: true}}
- {name: beside, needs: [], command: "`+dump+`; until [ -s go ]; do sleep 0.05; done"}
`, "FROM SECURE/base:1\nRUN "+dump+"\nRUN --mount=type=bind,target=/src echo up; until [ -s /src/go ]; do sleep 0.05; done")
	proceed := pauseBuild(t, task)
	run := e.start(t, task)
	waitForLine(t, task, "up")
	list, err := c.ContainerList(t.Context(), client.ContainerListOptions{
		Filters: make(client.Filters).Add("label", "narwhal.node="+string(e.node))})
	if err != nil || len(list.Items) != 2 {
		t.Fatalf("found the containers %v, %v", list.Items, err)
	}
	dirs, seen := []string{task.Dir}, ""
	for _, found := range list.Items {
		inspected, err := c.ContainerInspect(t.Context(), found.ID, client.ContainerInspectOptions{})
		must(t, err)
		config, err := json.Marshal(inspected.Container)
		must(t, err)
		seen += string(config)
		root := fmt.Sprintf("/proc/%d/root", inspected.Container.State.Pid)
		dirs = append(dirs, root+"/var/lib/containers", root+"/dev/shm", root+"/run", root+"/root", root+"/tmp")
		if host := inspected.Container.HostConfig; host.Privileged || slices.Contains(host.CapAdd, "SYS_ADMIN") || len(host.Devices) > 0 {
			t.Errorf("container %s has privileges: %+v", inspected.Container.Name, host)
		}
	}
	for _, dir := range dirs {
		seen += contentsOf(t, dir)
	}
	proceed()
	expect(t, wait(t, run), fsm.Passed, "", "")
	seen += stepOutput(t, task)
	if !strings.Contains(seen, "--isolation=chroot") || !strings.Contains(seen, "unqualified-search-registries") {
		t.Error("the search missed buildah's arguments or its files")
	}
	basic := base64.StdEncoding.EncodeToString([]byte(registrytest.User + ":" + registrytest.Password))
	if strings.Contains(seen, registrytest.Password) || strings.Contains(seen, basic) {
		t.Error("found the password")
	}
	e.pulled(t, "api:latest")
}

// pauseBuild creates the empty file "go" in the workspace, and proceed fills it. A RUN instruction would not see a new
// file through the overlay that buildah 1.44 mounts on the context.
func pauseBuild(t *testing.T, task executor.Task) (proceed func()) {
	file := filepath.Join(task.Workspace, "go")
	touch(t, file)
	return func() { must(t, os.WriteFile(file, []byte("go"), 0o644)) }
}

// contentsOf concatenates the regular files below dir, which need not exist.
func contentsOf(t *testing.T, dir string) string {
	var all strings.Builder
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var data []byte
			data, err = os.ReadFile(path)
			all.Write(data)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	}))
	return all.String()
}

func TestImageBuildPlatforms(t *testing.T) {
	t.Parallel()
	e := newBuildEnv(t, registrytest.NewDistribution(t))
	const steps = `[{build: {platforms: [` + registrytest.ForeignPlatform + `, linux/` + runtime.GOARCH +
		`], tags: [SECURE/api:1], push: true}}]`
	o := e.pass(t, e.buildTask(t, steps, `
FROM --platform=$BUILDPLATFORM SECURE/base:1 AS compile
ARG TARGETARCH
RUN echo -n $TARGETARCH > /arch
FROM --platform=$TARGETPLATFORM SECURE/base:1
COPY --from=compile /arch /arch`))
	found, err := e.registry.Get(t, "api:1")
	must(t, err)
	index, err := found.ImageIndex()
	must(t, err)
	list, err := index.IndexManifest()
	if err != nil || len(list.Manifests) != 2 || o.Outputs["digest"] != found.Digest.String() {
		t.Fatalf("got the list %+v (%v) and the outputs %q", list, err, o.Outputs)
	}
	for _, entry := range list.Manifests {
		image, err := index.Image(entry.Digest)
		must(t, err)
		layers, err := image.Layers()
		must(t, err)
		size, err := layers[0].Size()
		must(t, err)
		arch := entry.Platform.Architecture
		if got := filesOf(t, image)["arch"]; got != arch || (size > 100<<10) != (arch == runtime.GOARCH) {
			t.Errorf("the image for %s was built for %q, on a base layer of %d bytes", arch, got, size)
		}
	}
	e.pass(t, e.buildTask(t, steps, "FROM scratch\nCOPY Dockerfile /")) // the same layer for both platforms
	expect(t, e.run(t, e.buildTask(t, steps, "FROM SECURE/base:1\nRUN true")), fsm.Errored, fsm.CauseConfig, "needs emulation")
}

func TestImageBuildOverPlainHTTP(t *testing.T) {
	t.Parallel()
	registry := registrytest.NewDistribution(t)
	e := newBuildEnv(t, registry, registry.Plain)
	e.pass(t, e.buildTask(t, `[{build: {tags: [PLAIN/api:1], push: true}}]`, "FROM PLAIN/base:1\nENV A=b"))
	e.pulled(t, "api:1")
}

// The image's own registry is a closed port of the builder's container.
func TestImageBuildPullsFromMirror(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "buildah")
	registry := registrytest.NewDistribution(t)
	e := buildEnv{registry: registry, harness: newDocker(t, func(c *executor.DockerConfig) {
		c.Builder = &executor.BuilderConfig{Image: *builderImage, RegistryMirrors: []string{
			"127.0.0.1:1=" + registry.Secure + "/empty", "127.0.0.1:1=" + registry.Secure,
			registry.Secure + "=" + registry.Secure + "/empty",
		}}
	})}
	e.pass(t, e.buildTask(t, `[{build: .}]`, "FROM 127.0.0.1:1/base:1\nRUN true"))
	e.pass(t, e.buildTask(t, `[{build: .}]`, "FROM SECURE/base:1\nRUN true")) // the mirror lacks it
}

func TestImageBuildObeysPullNever(t *testing.T) {
	t.Parallel()
	needs.Docker(t, "buildah")
	registry := registrytest.NewDistribution(t)
	address, port, _ := strings.Cut(registry.Secure, ":")
	const open = "ARG A=1\nFROM SECURE/base:1\nRUN true"
	for name, c := range map[string]struct {
		mirror, dockerfile string
		passes             bool
	}{
		"no base image":  {"", "FROM scratch\nCOPY Dockerfile /", true},
		"stored login":   {"", open, false},
		"insecure":       {"", "FROM PLAIN/base:1", false},
		"other registry": {"", "FROM scratch\nCOPY --from=" + address + ":1/base:1 /bin /bin", false},
		"joined name":    {"", "ARG P=" + port + "\nFROM " + address + ":${P}/base:1", false},
		"mirror":         {address + ":1=" + registry.Secure, "FROM " + address + ":1/base:1", true},
		"not in mirror":  {registry.Plain + "=" + registry.Secure + "/empty", "FROM PLAIN/base:1", false},
		"its own mirror": {registry.Secure + "=" + registry.Secure, open, true},
	} {
		t.Run(name, func(t *testing.T) {
			e := buildEnv{registry: registry, harness: newDocker(t, func(cfg *executor.DockerConfig) {
				cfg.PullPolicy = executor.PullNever
				cfg.Builder = &executor.BuilderConfig{
					Image: *builderImage, InsecureRegistries: []string{registry.Plain}, RegistryMirrors: strings.Fields(c.mirror),
				}
			})}
			task := e.buildTask(t, `[{build: {tags: [SECURE/api:1], push: true}}]`, c.dockerfile)

			o := e.run(t, task)
			refused := o.Cause == fsm.CauseConfig && strings.Contains(o.Message, "--pull never")
			if c.passes && o.Status != fsm.Passed || !c.passes && !refused {
				t.Errorf("got %s (%s): %s", o.Status, o.Cause, o.Message)
			}
		})
	}
}

func TestImageBuildFailures(t *testing.T) {
	t.Parallel()
	registry := registrytest.NewDistribution(t)
	const push, base = `[{build: {tags: [SECURE/api], push: true}}]`, "FROM SECURE/base:1\n"
	for name, c := range map[string]struct {
		steps, dockerfile string
		change            func(*executor.Task)
		cause             fsm.Cause
		message           string
	}{
		"instruction":   {push, base + "RUN exit 3", nil, fsm.CauseFailure, `"RUN exit 3"`},
		"no base image": {push, "FROM SECURE/none:1", nil, fsm.CauseFailure, "none"},
		"no Dockerfile": {`[{build: {file: nope}}]`, base, nil, fsm.CauseConfig, `"nope" is not a file`},
		"plain HTTP":    {`[{build: {tags: [PLAIN/api], push: true}}]`, base, nil, fsm.CauseFailure, "--insecure-registry"},
		"loopback":      {`[{build: {tags: ["localhost:5000/api"], push: true}}]`, base, nil, fsm.CauseFailure, "own container"},
		"memory":        {push, base + "RUN tail /dev/zero", nil, fsm.CauseOOM, "256 MiB"},
		"no CA": {push, base, func(task *executor.Task) { task.Work.CABundle = "" },
			fsm.CauseFailure, "ca-bundle"},
		"no credentials": {push, base, func(task *executor.Task) { task.Registries = nil },
			fsm.CauseFailure, "narwhal registry set " + registry.Secure},
		"disk": {push, base + "RUN head -c 30m /dev/zero > /large && sleep 600",
			func(task *executor.Task) { task.Work.Spec.Resources.Disk = 20 << 20 }, fsm.CauseFailure, "disk limit"},
	} {
		t.Run(name, func(t *testing.T) {
			e := newBuildEnv(t, registry)
			task := e.buildTask(t, c.steps, c.dockerfile)
			if c.change != nil {
				c.change(&task)
			}
			o := e.run(t, task)
			if o.Cause != c.cause || !strings.Contains(o.Message, c.message) || len(o.Outputs) > 0 {
				t.Errorf("got %s (%s) %q with the outputs %q; want %s, %q", o.Status, o.Cause, o.Message, o.Outputs, c.cause, c.message)
			}
		})
	}
	if _, err := registry.Get(t, "api:latest"); err == nil {
		t.Error("a failed build was pushed")
	}
}

func TestImageBuildIsCanceled(t *testing.T) {
	t.Parallel()
	e := newBuildEnv(t, registrytest.NewDistribution(t))
	task := e.buildTask(t, `[{build: {tags: [SECURE/api], push: true}}]`, "FROM SECURE/base:1\nRUN echo up; sleep 600")
	run := e.start(t, task)
	waitForLine(t, task, "up")
	must(t, run.Stop(t.Context(), 10*time.Second))
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "")
	if _, err := e.registry.Get(t, "api:latest"); err == nil {
		t.Error("a canceled build was pushed")
	}
	e.expectNoLeftovers(t)
}

func TestImageBuildIsAdopted(t *testing.T) {
	t.Parallel()
	e := newBuildEnv(t, registrytest.NewDistribution(t))
	task := e.buildTask(t, `[{build: {tags: [SECURE/api], push: true}}]`,
		"FROM SECURE/base:1\nRUN --mount=type=bind,target=/src echo up; until [ -s /src/go ]; do sleep 0.05; done")
	proceed := pauseBuild(t, task)
	e.startInKilledProcess(t, task)
	must(t, e.ex.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == task.Ref }))
	task.Registries = nil // the builder already has them
	run, err := e.ex.Adopt(t.Context(), task)
	must(t, err)
	proceed()
	o := wait(t, run)
	expect(t, o, fsm.Passed, "", "")
	if found, err := e.registry.Get(t, "api:latest"); err != nil || found.Digest.String() != o.Outputs["digest"] {
		t.Errorf("the registry has %v (%v), and the outputs are %q", found, err, o.Outputs)
	}
}
