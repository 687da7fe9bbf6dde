package executor_test

import (
	"context"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/registrytest"
)

// TestConcurrentJobsShareOnePull starts ten jobs that need the same image from a slow registry.
func TestConcurrentJobsShareOnePull(t *testing.T) {
	r, h := registrytest.New(t, ""), newDocker(t)
	name := r.Host + "/public/shell:1"
	var wg sync.WaitGroup
	tasks := make([]executor.Task, 10)
	for i := range tasks {
		tasks[i] = h.task(t, "echo ran")
		tasks[i].Work.Spec.Image = name
		wg.Go(func() {
			run, err := h.ex.Start(t.Context(), tasks[i])
			if err != nil {
				t.Error(err)
				return
			}
			if o, err := run.Wait(t.Context()); err != nil || o.Status != fsm.Passed {
				t.Errorf("got %+v, %v", o, err)
			}
		})
	}
	for _, task := range tasks { // all jobs are waiting before the registry responds
		waitForLogText(t, task, "pulling image "+name)
	}
	r.Release()
	wg.Wait()
	if n := r.LayerRequests(); n != 1 {
		t.Errorf("the layer was requested %d times, want 1", n)
	}
	for _, task := range tasks {
		if text := systemLog(t, task); !strings.Contains(text, "pulled image "+name) || stepOutput(t, task) != "ran\n" {
			t.Errorf("system log:\n%s", text)
		}
	}
	names, err := h.ex.(*executor.Docker).Images(t.Context())
	if err != nil || !slices.Contains(names, name) || !slices.Contains(names, busybox) {
		t.Errorf("images: %v, %v", names, err)
	}
	task := h.task(t, "echo ran")
	task.Work.Spec.Image = name
	expect(t, h.run(t, task), fsm.Passed, "", "")
	if text := systemLog(t, task); strings.Contains(text, "pull") {
		t.Errorf("an image that was present was pulled again:\n%s", text)
	}
}

// TestPullProgressReachesAllWaiters checks that progress goes to the log of every waiting attempt. It must stop for
// a canceled attempt, even the one that started the pull.
func TestPullProgressReachesAllWaiters(t *testing.T) {
	r, h := registrytest.New(t, ""), newDocker(t)
	r.Trickle()
	name := r.Host + "/public/shell:4"
	start := func() (task executor.Task, stopWaiting func()) {
		task = h.task(t, "echo ran")
		task.Work.Spec.Image = name
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := h.ex.Start(ctx, task); !errors.Is(err, context.Canceled) {
				t.Errorf("Start error = %v, want context.Canceled", err)
			}
		})
		stopWaiting = func() { cancel(); wg.Wait() }
		t.Cleanup(stopWaiting)
		return task, stopWaiting
	}
	first, stopWaiting := start()
	awaitLayer(t, r)
	second, _ := start()
	waitForLogText(t, first, "pulling: ")
	waitForLogText(t, second, "pulling: ")
	stopWaiting()
	before := systemLog(t, first)
	reports := strings.Count(systemLog(t, second), "pulling: ")
	for deadline := time.Now().Add(testTimeout); strings.Count(systemLog(t, second), "pulling: ") < reports+2; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the second attempt received no more progress")
		}
	}
	if after := systemLog(t, first); after != before {
		t.Errorf("progress was logged after the attempt was canceled:\n%s", strings.TrimPrefix(after, before))
	}
}

func TestPullPolicies(t *testing.T) {
	r := registrytest.New(t, "")
	r.Release()
	name := r.Host + "/public/shell:2"
	try := func(policy executor.PullPolicy) (fsm.Outcome, string) {
		h := newDocker(t, func(c *executor.DockerConfig) { c.PullPolicy = policy })
		task := h.task(t, "echo ran")
		task.Work.Spec.Image = name
		return h.run(t, task), systemLog(t, task)
	}
	o, _ := try(executor.PullNever)
	expect(t, o, fsm.Errored, fsm.CauseImagePull, "pull policy is \"never\"")
	for range 2 {
		o, text := try(executor.PullAlways)
		expect(t, o, fsm.Passed, "", "")
		if !strings.Contains(text, "pulled image") {
			t.Errorf("system log:\n%s", text)
		}
	}
	o, _ = try(executor.PullNever)
	expect(t, o, fsm.Passed, "", "")
	cfg := executor.DockerConfig{Binary: supervisor, Cluster: cluster, Node: newNode(), PullPolicy: "sometimes"}
	if _, err := executor.NewDocker(cfg, logger(t)); err == nil {
		t.Error("NewDocker accepted the pull policy \"sometimes\"")
	}
}

// TestCredentials checks that a job without valid credentials cannot use a private image, even if the image is
// present.
func TestCredentials(t *testing.T) {
	r := registrytest.New(t, "pa55")
	r.Release()
	h := newDocker(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	name := r.Host + "/private/shell:1"
	right, wrong := executor.Credentials{Username: "ci", Password: "pa55"}, executor.Credentials{Username: "ci", Password: "w0rd"}
	try := func(h *harness, image string, given ...executor.Credentials) (fsm.Outcome, string) {
		t.Helper()
		task := h.task(t, "echo ran")
		task.Work.Spec.Image = image
		for _, c := range given {
			task.Registries = map[string]executor.Credentials{r.Host: c}
		}
		o := h.run(t, task)
		data, err := os.ReadFile(filepath.Join(task.Dir, "log"))
		if text := o.Message + string(data); err != nil || strings.Contains(text, "pa55") || strings.Contains(text, "w0rd") {
			t.Errorf("the log is unreadable (%v) or a password leaked:\n%s", err, text)
		}
		return o, systemLog(t, task)
	}
	expectRefused := func(o fsm.Outcome, _ string) {
		t.Helper()
		expect(t, o, fsm.Errored, fsm.CauseImagePull, name)
	}
	expectRefused(try(h, name))
	expectRefused(try(h, name, wrong))
	o, _ := try(h, name, right)
	expect(t, o, fsm.Passed, "", "")
	if o, text := try(h, name, right); o.Status != fsm.Passed || strings.Contains(text, "pull") {
		t.Errorf("the second job failed or pulled again: %+v\n%s", o, text)
	}
	expectRefused(try(h, name))
	expectRefused(try(h, name, wrong))
	found, err := engineClient(t).ImageInspect(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if o, _ := try(h, found.ID); o.Status == fsm.Passed {
		t.Error("a job without credentials used the image by its ID")
	}
	again := newDocker(t, func(c *executor.DockerConfig) { c.Dir = h.docker.Dir })
	expectRefused(try(again, name))
	o, _ = try(again, name, right)
	expect(t, o, fsm.Passed, "", "")
	if data, err := os.ReadFile(filepath.Join(h.docker.Dir, "images.json")); err != nil || strings.Contains(string(data), "pa55") {
		t.Errorf("the image records are unreadable or contain the password: %s, %v", data, err)
	}
}

// startPull starts a job with credentials, whose pull blocks on the registry's layer.
func startPull(t *testing.T, r *registrytest.Server, h *harness, name, user, password string) (task executor.Task, outcome func() fsm.Outcome) {
	t.Helper()
	task = h.task(t, "echo ran")
	task.Work.Spec.Image = name
	task.Registries = map[string]executor.Credentials{r.Host: {Username: user, Password: password}}
	done := make(chan fsm.Outcome, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		run, err := h.ex.Start(t.Context(), task)
		if err != nil {
			t.Error(err)
			done <- fsm.Outcome{}
			return
		}
		o, err := run.Wait(t.Context())
		if err != nil {
			t.Error(err)
		}
		done <- o
	})
	t.Cleanup(wg.Wait)
	waitForLogText(t, task, "pulling image "+name)
	return task, func() fsm.Outcome { return <-done }
}

func awaitLayer(t *testing.T, r *registrytest.Server) {
	t.Helper()
	for deadline := time.Now().Add(testTimeout); r.LayerRequests() == 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for a request for the layer")
		}
	}
}

// TestOnePullAtATime checks that a job with other credentials waits for the current pull, and then has its own
// credentials checked.
func TestOnePullAtATime(t *testing.T) {
	r, h := registrytest.New(t, "pa55"), newDocker(t)
	name := r.Host + "/private/shell:2"
	_, first := startPull(t, r, h, name, "ci", "pa55")
	awaitLayer(t, r)
	_, second := startPull(t, r, h, name, "cd", "pa55")
	_, third := startPull(t, r, h, name, "ci", "w0rd")
	for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if got := r.ManifestUsers(); !slices.Equal(got, []string{"ci"}) {
			t.Errorf("concurrent pulls: the manifest was requested by %v", got)
			break
		}
	}
	r.Release()
	expect(t, first(), fsm.Passed, "", "")
	expect(t, second(), fsm.Passed, "", "")
	expect(t, third(), fsm.Errored, fsm.CauseImagePull, name)
	if got, n := r.ManifestUsers(), r.LayerRequests(); !slices.Contains(got, "cd") || n != 1 {
		t.Errorf("the manifest was requested by %v, and the layer %d times", got, n)
	}
}

// TestCrashBeforeAnImageIsRecorded copies narwhal's directory in the middle of a private image's pull, as a crash
// would leave it, and lets the engine finish the pull. The image must stay private.
func TestCrashBeforeAnImageIsRecorded(t *testing.T) {
	r := registrytest.New(t, "pa55")
	h := newDocker(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	name := r.Host + "/private/shell:3"
	_, first := startPull(t, r, h, name, "ci", "pa55")
	awaitLayer(t, r)
	crashed := filepath.Join(t.TempDir(), "crashed")
	if err := os.CopyFS(crashed, os.DirFS(h.docker.Dir)); err != nil {
		t.Fatal(err)
	}
	r.Release()
	expect(t, first(), fsm.Passed, "", "")
	if _, err := os.Stat(filepath.Join(crashed, "images.json")); err == nil {
		t.Fatal("the image was recorded before the pull finished")
	}
	found, err := engineClient(t).ImageInspect(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	next := newDocker(t, func(c *executor.DockerConfig) { c.Dir = crashed })
	for _, image := range []string{found.ID, name} {
		task := next.task(t, "echo ran")
		task.Work.Spec.Image = image
		if o := next.run(t, task); o.Status != fsm.Errored || o.Cause != fsm.CauseImagePull {
			t.Errorf("%s was given to a job without credentials: %+v", image, o)
		}
	}
	expect(t, next.run(t, next.task(t, "true")), fsm.Passed, "", "") // an image that was already present stays public
	_, right := startPull(t, r, next, name, "cd", "pa55")
	expect(t, right(), fsm.Passed, "", "")
	if data, err := os.ReadFile(filepath.Join(h.docker.Dir, "pulls.json")); err != nil || string(data) != "{}" {
		t.Errorf("finished pulls are still listed: %s, %v", data, err)
	}
}

// TestTidy checks that Tidy removes only unused images that narwhal pulled.
func TestTidy(t *testing.T) {
	r, c := registrytest.New(t, ""), engineClient(t)
	r.Release()
	h := newDocker(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	d, name := h.ex.(*executor.Docker), r.Host+"/public/shell:3"
	expectPresent := func(want bool) {
		t.Helper()
		if _, err := c.ImageInspect(t.Context(), name); (err == nil) != want || err != nil && !errdefs.IsNotFound(err) {
			t.Errorf("inspect image: error = %v, want present = %t", err, want)
		}
		if _, err := c.ImageInspect(t.Context(), busybox); err != nil {
			t.Fatalf("Tidy removed an image that narwhal did not pull: %v", err)
		}
	}
	tidy := func(want bool) {
		t.Helper()
		freed, err := d.Tidy(t.Context(), 1<<40)
		if err != nil || (freed > 0) != want {
			t.Errorf("freed %d, %v", freed, err)
		}
		expectPresent(!want)
	}
	expect(t, h.run(t, h.task(t, "true")), fsm.Passed, "", "") // gives busybox a record too
	task := h.task(t, "echo up; until [ -e go ]; do :; done")
	task.Work.Spec.Image = name
	run := h.start(t, task)
	waitForLine(t, task, "up")
	tidy(false)
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	if freed, err := d.Tidy(t.Context(), 0); err != nil || freed != 0 {
		t.Errorf("Tidy(0) = %d, %v; want 0", freed, err)
	}
	expectPresent(true)
	if _, err := c.ImageTag(t.Context(), client.ImageTagOptions{Source: name, Target: r.Host + "/public/somebodys:1"}); err != nil {
		t.Fatal(err)
	}
	tidy(false)
	if _, err := c.ImageRemove(t.Context(), r.Host+"/public/somebodys:1", client.ImageRemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	tidy(true)
	if freed, err := d.Tidy(t.Context(), 1<<40); err != nil || freed != 0 {
		t.Errorf("second Tidy = %d, %v; want 0", freed, err)
	}
	var record map[string]any
	data, err := os.ReadFile(filepath.Join(h.docker.Dir, "images.json"))
	if err != nil || json.Unmarshal(data, &record) != nil || len(record) != 1 {
		t.Errorf("image records = %s, %v; want one", data, err)
	}
}
