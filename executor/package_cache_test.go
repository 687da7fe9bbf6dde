package executor_test

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// fakeAPK "installs" a package as a file with a random line, its variables and the workspace's files. The package
// "local" exists only in the workspace, and "large" ignores that it runs out of memory.
const fakeAPK = `#!/bin/sh
shift 2
mkdir -p /packages
for name; do
	[ "$name" != local ] || [ -e /narwhal/src/local ] || exit 1
	[ "$name" != large ] || tail /dev/zero || true
	{ cat /proc/sys/kernel/random/uuid; env; ls /narwhal/src 2>&1; } >"/packages/$name"
	echo "apk installed $name"
done
`

// packageNode is an executor with a package cache, and an image that has fakeAPK.
type packageNode struct {
	*harness
	image string
}

func newPackageNode(t *testing.T, change ...func(*executor.DockerConfig)) packageNode {
	c, name := engineClient(t), "narwhal/test:"+string(newNode())
	created, err := c.ContainerCreate(t.Context(), client.ContainerCreateOptions{
		Config: &container.Config{Image: busybox},
	})
	noError(t, err)
	defer removeContainer(t, created.ID)
	var layer bytes.Buffer
	w := tar.NewWriter(&layer)
	noError(t, w.WriteHeader(&tar.Header{Name: "bin/apk", Mode: 0o755, Size: int64(len(fakeAPK))}))
	_, err = w.Write([]byte(fakeAPK))
	noError(t, errors.Join(err, w.Close()))
	_, err = c.CopyToContainer(t.Context(), created.ID, client.CopyToContainerOptions{
		DestinationPath: "/",
		Content:         &layer,
	})
	noError(t, err)
	_, err = c.ContainerCommit(t.Context(), created.ID, client.ContainerCommitOptions{
		Reference: name, NoPause: true, Config: &container.Config{},
	})
	noError(t, err)
	removeImageOnCleanup(t, c, name)
	var n packageNode
	t.Cleanup(func() { // after the harness has removed its containers
		for _, id := range n.packageImages(t) {
			_, err := c.ImageRemove(context.Background(), id, client.ImageRemoveOptions{})
			noError(t, err)
		}
	})
	enable := func(c *executor.DockerConfig) { c.Dir, c.PackageExpiry = t.TempDir(), time.Hour }
	n = packageNode{newDocker(t, append([]func(*executor.DockerConfig){enable}, change...)...), name}
	return n
}

func (n packageNode) packageImages(t *testing.T) (ids []string) {
	found, err := engineClient(t).ImageList(context.Background(), client.ImageListOptions{
		Filters: make(client.Filters).Add("label", "narwhal.node="+string(n.node)),
	})
	noError(t, err)
	for _, summary := range found.Items {
		ids = append(ids, summary.ID)
	}
	return ids
}

// restart returns a new executor with the same identity, and by default the same directory.
func (n packageNode) restart(t *testing.T, change func(*executor.DockerConfig)) packageNode {
	h := newDocker(t, func(c *executor.DockerConfig) { *c = *n.docker }, change)
	h.node = n.node
	return packageNode{h, n.image}
}

// install runs a job whose step prints the file of the package "lib". It returns that output and narwhal's lines.
func (n packageNode) install(t *testing.T, change ...func(*executor.Task)) (output, log string) {
	t.Helper()
	task := n.task(t, "cat /packages/lib; echo changed by the job >>/packages/lib")
	task.Work.Spec.Image, task.Work.Spec.Steps[0].Dependencies = n.image, []string{"sh", "lib"}
	for _, f := range change {
		f(&task)
	}
	expect(t, n.run(t, task), fsm.Passed, "", "")
	return stepOutput(t, task), systemLog(t, task)
}

func TestPackageImageHasNoJobState(t *testing.T) {
	n := newPackageNode(t)
	first, log := n.install(t, func(task *executor.Task) {
		spec := task.Work.Spec
		spec.Env, spec.Secrets = map[string]string{"FROM_JOB": "1"}, []string{"FROM_SECRET"}
		spec.Steps[0].Env = map[string]string{"FROM_STEP": "1"}
		task.Secrets, task.Work.Variables = map[string]string{"FROM_SECRET": "hunter2"}, map[string]string{"FROM_SETTING": "1"}
		touch(t, filepath.Join(task.Workspace, "FROM_WORKSPACE"))
	})
	if !strings.Contains(log, "apk installed lib") || !strings.Contains(first, "PATH=") ||
		strings.Contains(first, "FROM_") || strings.Contains(first, "NARWHAL") {
		t.Errorf("the installation saw:\n%s\nlog:\n%s", first, log)
	}
	n = n.restart(t, func(*executor.DockerConfig) {})
	otherBranch := func(task *executor.Task) { task.Work.Commit.Ref = "refs/heads/topic" }
	inStepContainer := func(task *executor.Task) { task.Work.Spec.Image, task.Work.Spec.Steps[0].Image = busybox, n.image }
	for _, change := range []func(*executor.Task){otherBranch, inStepContainer} {
		again, log := n.install(t, change)
		if again != first || !strings.Contains(log, "using a cached image") || strings.Contains(log, "install") {
			t.Errorf("a later job got:\n%s\nlog:\n%s", again, log)
		}
	}
	byID := n.task(t, "true")
	byID.Work.Spec.Image = n.packageImages(t)[0]
	byID.Work.Spec.Container = &pipeline.Container{Pull: pipeline.PullNever}
	expect(t, n.run(t, byID), fsm.Errored, fsm.CauseImagePull, "not available to this job")
}

func TestPackageImageKey(t *testing.T) {
	n := newPackageNode(t)
	var plain [2]string
	var jobs sync.WaitGroup
	for i := range plain {
		jobs.Go(func() { plain[i], _ = n.install(t) })
	}
	jobs.Wait()
	if plain[0] != plain[1] || len(n.packageImages(t)) != 1 {
		t.Errorf("concurrent jobs did not share one installation: %q", plain)
	}
	for name, change := range map[string]func(*executor.Task){
		"a fork":              func(task *executor.Task) { task.Work.Commit.Fork = true },
		"another repository":  func(task *executor.Task) { task.Work.Commit.Repo = "acme/other" },
		"another trust level": func(task *executor.Task) { task.Work.PackageScope = "protected:acme/api" },
		"a proxy":             func(task *executor.Task) { task.Work.Spec.Env = map[string]string{"http_proxy": "http://proxy.test"} },
		"more packages":       func(task *executor.Task) { task.Work.Spec.Steps[0].Dependencies = []string{"lib", "more"} },
	} {
		got, log := n.install(t, change)
		if got == plain[0] || !strings.Contains(log, "using a cached image") ||
			strings.Contains(got, "proxy.test") != (name == "a proxy") {
			t.Errorf("a job with %s got:\n%s\nlog:\n%s", name, got, log)
		}
	}
	if again, _ := n.install(t); again != plain[0] {
		t.Errorf("other jobs changed the image:\n%s", again)
	}
}

func TestStepInstallsUncachedPackages(t *testing.T) {
	n := newPackageNode(t)
	needsWorkspace := func(task *executor.Task) {
		task.Work.Spec.Steps[0].Dependencies = []string{"lib", "local"}
		noError(t, os.WriteFile(filepath.Join(task.Workspace, "local"), nil, 0o644))
	}
	for _, test := range []struct {
		name   string
		change func(*executor.Task)
		tries  bool
	}{
		{"the installation fails", needsWorkspace, true},
		{"it has failed before", needsWorkspace, false},
		{"it runs out of memory", func(task *executor.Task) {
			task.Work.Spec.Steps[0].Dependencies, task.Work.Spec.Resources.Memory = []string{"lib", "large"}, 64<<20
		}, true},
		{"a step comes first", func(task *executor.Task) {
			spec := task.Work.Spec
			spec.Steps = append([]pipeline.Step{{Name: "first", Command: []string{"test ! -e /packages"}}}, spec.Steps...)
		}, false},
		{"the proxy is a secret", func(task *executor.Task) {
			task.Work.Spec.Secrets, task.Secrets = []string{"HTTPS_PROXY"}, map[string]string{"HTTPS_PROXY": "hunter2"}
		}, false},
	} {
		got, log := n.install(t, test.change)
		if !strings.Contains(got, "NARWHAL_JOB=") || strings.Contains(log, "cannot cache") != test.tries ||
			len(n.packageImages(t)) > 0 {
			t.Errorf("%s: the job got:\n%s\nlog:\n%s", test.name, got, log)
		}
	}
}

// TestPluginGetsNoPackages checks that a step's packages cannot change a plugin with the same image, which may have a
// restricted secret.
func TestPluginGetsNoPackages(t *testing.T) {
	newPackageNode(t).install(t, func(task *executor.Task) {
		spec := task.Work.Spec
		spec.Steps = append(spec.Steps, pipeline.Step{
			Name: "plugin", Image: spec.Image, Plugin: &pipeline.Plugin{},
			Container: &pipeline.Container{Entrypoint: []string{"test", "!", "-e", "/packages"}},
		})
	})
}

func TestPackageImagesAreRemoved(t *testing.T) {
	n := newPackageNode(t)
	sweep := func(n packageNode) error { return n.ex.Sweep(t.Context(), keepNone) }
	for _, test := range []struct {
		name   string
		remove func() error
	}{
		{"evicted", func() error {
			_, err := n.ex.(*executor.Docker).Tidy(t.Context(), 1<<40)
			return err
		}},
		{"expired", func() error { return sweep(n.restart(t, func(c *executor.DockerConfig) { c.PackageExpiry = 1 })) }},
		{"unrecorded", func() error { return sweep(n.restart(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })) }},
	} {
		if _, log := n.install(t); !strings.Contains(log, "apk installed") {
			t.Errorf("%s: the packages were not installed:\n%s", test.name, log)
		}
		noError(t, sweep(n))
		before := len(n.packageImages(t))
		noError(t, test.remove())
		if after := len(n.packageImages(t)); before != 1 || after != 0 {
			t.Errorf("%s: %d images before and %d after, want 1 and 0", test.name, before, after)
		}
	}
	first, _ := n.install(t)
	if second, _ := n.restart(t, func(c *executor.DockerConfig) { c.PackageExpiry = 1 }).install(t); second == first {
		t.Error("a job used an expired image")
	}
}

func TestWarmContainerHasPackages(t *testing.T) {
	n := newPackageNode(t, func(c *executor.DockerConfig) { c.Warm, c.WarmDir = 1, t.TempDir() })
	first, _ := n.install(t)
	task := n.task(t, "cat /packages/lib")
	task.Work.Spec.Image, task.Work.Spec.Steps[0].Dependencies = n.image, []string{"sh", "lib"}
	noError(t, os.RemoveAll(task.Dir))
	defer n.prepare(t, task)()
	warm := idleContainers(t, engineClient(t), n.node)
	run := n.start(t, task)
	found, err := engineClient(t).ContainerInspect(t.Context(), containerName(n.harness, task), client.ContainerInspectOptions{})
	expect(t, wait(t, run), fsm.Passed, "", "")
	wasWarm := err == nil && slices.ContainsFunc(warm, func(c container.Summary) bool { return c.ID == found.Container.ID })
	if got := stepOutput(t, task); got != first || !wasWarm {
		t.Errorf("the job did not run in a warm container with its packages: %v\n%s", err, got)
	}
	// A warm container must not keep an expired image.
	eventually(t, "a new warm container", func() bool { return len(idleContainers(t, engineClient(t), n.node)) > 0 })
	n.dockerExecutor().ExpirePackageImages()
	eventually(t, "the image to be removed", func() bool {
		noError(t, n.ex.Sweep(t.Context(), keepNone))
		return len(n.packageImages(t)) == 0
	})
}
