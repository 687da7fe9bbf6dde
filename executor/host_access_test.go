package executor_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// newWithVolumes returns an executor that allows the directories "cache", "data" (read-only) and "node" in root. Its
// data directory is node/state.
func newWithVolumes(t *testing.T) (h *harness, root string) {
	root = t.TempDir()
	for _, dir := range []string{"cache", "data", "private", "node/state"} {
		if err := os.MkdirAll(filepath.Join(root, dir), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return newDocker(t, func(c *executor.DockerConfig) {
		c.Dir = filepath.Join(root, "node/state")
		c.Allow = &pipeline.Allowlist{"volumes=" + root + "/cache", "volumes=" + root + "/data:ro", "volumes=" + root + "/node"}
	}), root
}

func withVolumes(task executor.Task, volumes ...pipeline.Volume) executor.Task {
	task.Work.Spec.Host = &pipeline.HostAccess{Volumes: volumes}
	return task
}

func TestVolumes(t *testing.T) {
	t.Parallel()
	h, root := newWithVolumes(t)
	touch(t, filepath.Join(root, "data", "set"))
	task := withVolumes(h.task(t, "touch /cache/file; ls /data; touch /data/x 2>/dev/null || echo read-only", "ls /cache"),
		pipeline.Volume{Source: root + "/cache/new/dir", Target: "/cache"},
		pipeline.Volume{Source: root + "/data", Target: "/data", ReadOnly: true})
	task.Work.Spec.Steps[1].Image = deriveImage(t, "VOLUME /cache")
	wantPassed(t, task, h.run(t, task), "set\nread-only\nfile\n")
	if _, err := os.Stat(root + "/cache/new/dir/file"); err != nil {
		t.Error(err)
	}
}

func TestRefusedVolumes(t *testing.T) {
	t.Parallel()
	h, root := newWithVolumes(t)
	for name, target := range map[string]string{"out": "../private", "data": "../data", "state": "../node/state"} {
		if err := os.Symlink(target, filepath.Join(root, "cache", name)); err != nil {
			t.Fatal(err)
		}
	}
	for source, message := range map[string]string{
		"private": "--allow volumes=", "cache/../private": "--allow volumes=", "cache/out": "--allow volumes=",
		"cache/out/new": "--allow volumes=", "data": "--allow volumes=", "cache/data": "--allow volumes=",
		"node": "data directory", "node/state/new": "data directory", "cache/state": "data directory",
	} {
		task := withVolumes(h.task(t, "true"), pipeline.Volume{Source: root + "/" + source, Target: "/mnt"})
		t.Run(source, func(t *testing.T) { expect(t, h.run(t, task), fsm.Errored, fsm.CauseDenied, message) })
	}
	if created, _ := filepath.Glob(root + "/private/*"); len(created) > 0 {
		t.Errorf("created %q", created)
	}
	task := withVolumes(h.task(t, "true"), pipeline.Volume{Source: root + "/data/missing", Target: "/mnt", ReadOnly: true})
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseEngine, "no such file")

	task = withVolumes(h.task(t, "true"), pipeline.Volume{Source: root + "/cache/sub", Target: "/mnt"})
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 60", nil)}
	task.Work.Spec.Services[0].Host = &pipeline.HostAccess{Volumes: []pipeline.Volume{{Source: root + "/cache", Target: "/mnt"}}}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "service db can write to")
}

func TestVolumeWaitsForAJobThatCanReplaceIt(t *testing.T) {
	t.Parallel()
	h, root := newWithVolumes(t)
	first := withVolumes(h.task(t, "mkdir /cache/sub; echo up; until test -e go; do sleep 0.05; done",
		"rmdir /cache/sub; ln -s ../private /cache/sub"), pipeline.Volume{Source: root + "/cache", Target: "/cache"})
	running := h.start(t, first)
	waitForLine(t, first, "up")
	second := withVolumes(h.task(t, "true"), pipeline.Volume{Source: root + "/cache/sub", Target: "/mnt"})
	started := make(chan executor.Run, 1)
	go func() {
		run, err := h.ex.Start(t.Context(), second)
		if err != nil {
			t.Error(err)
		}
		started <- run
	}()
	waitForLogText(t, second, "waiting for job "+first.Ref.Job.String())
	touch(t, filepath.Join(first.Workspace, "go"))
	expect(t, wait(t, running), fsm.Passed, "", "")
	expect(t, wait(t, <-started), fsm.Errored, fsm.CauseDenied, "resolves to")
}

func TestDevices(t *testing.T) {
	t.Parallel()
	h := newDocker(t, func(c *executor.DockerConfig) {
		c.Allow = &pipeline.Allowlist{"devices=/dev/fuse", "devices=/dev/absent"}
	})
	task := h.task(t, "test ! -e /dev/fuse", "exec 3</dev/fuse")
	task.Work.Spec.Steps[1].Host = &pipeline.HostAccess{Devices: []string{"/dev/fuse"}}
	wantPassed(t, task, h.run(t, task), "")

	for device, cause := range map[string]fsm.Cause{"/dev/absent": fsm.CauseEngine, "/dev/null": fsm.CauseDenied} {
		task = h.task(t, "true")
		task.Work.Spec.Host = &pipeline.HostAccess{Devices: []string{device}}
		expect(t, h.run(t, task), fsm.Errored, cause, device)
	}
}

// The result depends on whether the host has GPUs, so the test checks the request.
func TestGPURequest(t *testing.T) {
	t.Parallel()
	host, created := recordingEngine(t)
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	task := h.task(t, "true")
	task.Work.Spec.Host = &pipeline.HostAccess{GPUs: pipeline.AllGPUs}
	if o := h.run(t, task); o.Status != fsm.Passed {
		expect(t, o, fsm.Errored, fsm.CauseEngine, "NVIDIA Container Toolkit")
	}
	got := created("job").DeviceRequests
	if len(got) != 1 || got[0].Count != -1 || !slices.Equal(got[0].Capabilities[0], []string{"gpu"}) {
		t.Errorf("device requests %+v", got)
	}
}

// An engine that runs in a container may be unable to start privileged containers, so the test also checks the requests.
func TestPrivileged(t *testing.T) {
	t.Parallel()
	host, created := recordingEngine(t)
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	const mount = "mkdir -p /mnt && mount -t tmpfs none /mnt"
	privileged := &pipeline.HostAccess{Privileged: true}
	inStep, inService := h.task(t, "! ("+mount+")", mount), h.task(t, "true")
	inStep.Work.Spec.Steps[1].Host = privileged
	service := shellService("db", mount+" && exec httpd -f", &pipeline.Ready{Port: 80, Timeout: time.Minute})
	service.Host = privileged
	inService.Work.Spec.Services = []pipeline.Service{service}
	for role, task := range map[string]executor.Task{"satellite": inStep, "service": inService} {
		if o := h.run(t, task); o.Status != fsm.Passed {
			expect(t, o, fsm.Errored, fsm.CauseEngine, "the engine itself lacks a Linux capability")
		}
		if got := created(role); !got.Privileged || len(got.CapDrop)+len(got.SecurityOpt) > 0 || got.Memory == 0 {
			t.Errorf("%s: settings %+v", role, got)
		}
	}
	if created("job").Privileged {
		t.Error("the job's container is privileged")
	}
}
