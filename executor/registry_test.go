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
	"github.com/docker/docker/api/types/image"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/registrytest"
)

// TestOnePullForAll has ten jobs want an image whose registry takes its time.
func TestOnePullForAll(t *testing.T) {
	r, k := registrytest.New(t, ""), newDocker(t)
	name := r.Host + "/public/shell:1"
	var wg sync.WaitGroup
	tasks := make([]executor.Task, 10)
	for i := range tasks {
		tasks[i] = k.task(t, "echo ran")
		tasks[i].Work.Spec.Image = name
		wg.Go(func() {
			run, err := k.ex.Start(t.Context(), tasks[i])
			if err != nil {
				t.Error(err)
				return
			}
			if o, err := run.Wait(t.Context()); err != nil || o.Status != fsm.Passed {
				t.Errorf("got %+v, %v", o, err)
			}
		})
	}
	for _, task := range tasks { // all of them wait before the registry gives anything
		untilOwn(t, task, "pulling image "+name)
	}
	r.Open()
	wg.Wait()
	if n := r.Layers(); n != 1 {
		t.Errorf("the layer was asked for %d times", n)
	}
	for _, task := range tasks {
		if text := own(t, task); !strings.Contains(text, "pulled image "+name) || printed(t, task) != "ran\n" {
			t.Errorf("the log says:\n%s", text)
		}
	}
	names, err := k.ex.(*executor.Docker).Images(t.Context())
	if err != nil || !slices.Contains(names, name) || !slices.Contains(names, busybox) {
		t.Errorf("images: %v, %v", names, err)
	}
	task := k.task(t, "echo ran")
	task.Work.Spec.Image = name
	expect(t, k.run(t, task), fsm.Passed, "", "")
	if text := own(t, task); strings.Contains(text, "pull") {
		t.Errorf("what is here was pulled:\n%s", text)
	}
}

// TestAllHearOfAPull: how far it is stands in the log of each that waits for it, and in
// none that has ended, also where that one began it.
func TestAllHearOfAPull(t *testing.T) {
	r, k := registrytest.New(t, ""), newDocker(t)
	r.Drip()
	name := r.Host + "/public/shell:4"
	start := func() (task executor.Task, leave func()) {
		task = k.task(t, "echo ran")
		task.Work.Spec.Image = name
		ctx, cancel := context.WithCancel(t.Context())
		var wg sync.WaitGroup
		wg.Go(func() {
			if _, err := k.ex.Start(ctx, task); !errors.Is(err, context.Canceled) {
				t.Errorf("the start ended with %v", err)
			}
		})
		leave = func() { cancel(); wg.Wait() }
		t.Cleanup(leave)
		return task, leave
	}
	first, leave := start()
	awaitLayer(t, r)
	second, _ := start()
	untilOwn(t, first, "pulling: ")
	untilOwn(t, second, "pulling: ")
	leave()
	before := own(t, first)
	told := strings.Count(own(t, second), "pulling: ")
	for deadline := time.Now().Add(patience); strings.Count(own(t, second), "pulling: ") < told+2; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("the other hears no more of it")
		}
	}
	if after := own(t, first); after != before {
		t.Errorf("what was said after its end:\n%s", strings.TrimPrefix(after, before))
	}
}

func TestPullPolicies(t *testing.T) {
	r := registrytest.New(t, "")
	r.Open()
	name := r.Host + "/public/shell:2"
	try := func(policy executor.PullPolicy) (fsm.Outcome, string) {
		k := newDocker(t, func(c *executor.DockerConfig) { c.PullPolicy = policy })
		task := k.task(t, "echo ran")
		task.Work.Spec.Image = name
		return k.run(t, task), own(t, task)
	}
	o, _ := try(executor.PullNever)
	expect(t, o, fsm.Errored, fsm.CauseImagePull, "policy is to pull none")
	for range 2 {
		o, text := try(executor.PullAlways)
		expect(t, o, fsm.Passed, "", "")
		if !strings.Contains(text, "pulled image") {
			t.Errorf("the log says:\n%s", text)
		}
	}
	o, _ = try(executor.PullNever)
	expect(t, o, fsm.Passed, "", "")
	cfg := executor.DockerConfig{Binary: supervisor, Cluster: cluster, Node: newNode(), PullPolicy: "sometimes"}
	if _, err := executor.NewDocker(cfg, logger(t)); err == nil {
		t.Error("there is a policy \"sometimes\"")
	}
}

// TestCredentials: an image that took some is not for jobs that have none, though
// it is here.
func TestCredentials(t *testing.T) {
	r := registrytest.New(t, "pa55")
	r.Open()
	k := newDocker(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	name := r.Host + "/private/shell:1"
	right, wrong := executor.Credentials{Username: "ci", Password: "pa55"}, executor.Credentials{Username: "ci", Password: "w0rd"}
	try := func(k *kit, image string, given ...executor.Credentials) (fsm.Outcome, string) {
		t.Helper()
		task := k.task(t, "echo ran")
		task.Work.Spec.Image = image
		for _, c := range given {
			task.Registries = map[string]executor.Credentials{r.Host: c}
		}
		o := k.run(t, task)
		data, err := os.ReadFile(filepath.Join(task.Dir, "log"))
		if text := o.Message + string(data); err != nil || strings.Contains(text, "pa55") || strings.Contains(text, "w0rd") {
			t.Errorf("a password is told, or %v:\n%s", err, text)
		}
		return o, own(t, task)
	}
	refused := func(o fsm.Outcome, _ string) {
		t.Helper()
		expect(t, o, fsm.Errored, fsm.CauseImagePull, name)
	}
	refused(try(k, name))
	refused(try(k, name, wrong))
	o, _ := try(k, name, right)
	expect(t, o, fsm.Passed, "", "")
	if o, text := try(k, name, right); o.Status != fsm.Passed || strings.Contains(text, "pull") {
		t.Errorf("the second time: %+v\n%s", o, text)
	}
	refused(try(k, name))
	refused(try(k, name, wrong))
	found, err := api(t).ImageInspect(t.Context(), name)
	if err != nil {
		t.Fatal(err)
	}
	if o, _ := try(k, found.ID); o.Status == fsm.Passed {
		t.Error("by its ID it was given to a job without credentials")
	}
	again := newDocker(t, func(c *executor.DockerConfig) { c.Dir = k.docker.Dir })
	refused(try(again, name))
	o, _ = try(again, name, right)
	expect(t, o, fsm.Passed, "", "")
	if data, err := os.ReadFile(filepath.Join(k.docker.Dir, "images.json")); err != nil || strings.Contains(string(data), "pa55") {
		t.Errorf("the record is %s, %v", data, err)
	}
}

// pulling starts a job with credentials that waits for the registry's layer.
func pulling(t *testing.T, r *registrytest.Server, k *kit, name, user, password string) (task executor.Task, outcome func() fsm.Outcome) {
	t.Helper()
	task = k.task(t, "echo ran")
	task.Work.Spec.Image = name
	task.Registries = map[string]executor.Credentials{r.Host: {Username: user, Password: password}}
	done := make(chan fsm.Outcome, 1)
	var wg sync.WaitGroup
	wg.Go(func() {
		run, err := k.ex.Start(t.Context(), task)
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
	untilOwn(t, task, "pulling image "+name)
	return task, func() fsm.Outcome { return <-done }
}

func awaitLayer(t *testing.T, r *registrytest.Server) {
	t.Helper()
	for deadline := time.Now().Add(patience); r.Layers() == 0; time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("nobody asks for the layer")
		}
	}
}

// TestOnePullAtATime: one with other credentials waits for the pull that is under way,
// and is then asked for his own.
func TestOnePullAtATime(t *testing.T) {
	r, k := registrytest.New(t, "pa55"), newDocker(t)
	name := r.Host + "/private/shell:2"
	_, first := pulling(t, r, k, name, "ci", "pa55")
	awaitLayer(t, r)
	_, second := pulling(t, r, k, name, "cd", "pa55")
	_, third := pulling(t, r, k, name, "ci", "w0rd")
	for end := time.Now().Add(time.Second); time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if got := r.Askers(); !slices.Equal(got, []string{"ci"}) {
			t.Errorf("two pulls at a time: the manifest was asked for by %v", got)
			break
		}
	}
	r.Open()
	expect(t, first(), fsm.Passed, "", "")
	expect(t, second(), fsm.Passed, "", "")
	expect(t, third(), fsm.Errored, fsm.CauseImagePull, name)
	if got, n := r.Askers(), r.Layers(); !slices.Contains(got, "cd") || n != 1 {
		t.Errorf("asked by %v, the layer %d times", got, n)
	}
}

// TestCrashBeforeAnImageIsRecorded has narwhal's folder be as a crash in the middle of
// the pull of a private image leaves it, and the engine end the pull by itself.
func TestCrashBeforeAnImageIsRecorded(t *testing.T) {
	r := registrytest.New(t, "pa55")
	k := newDocker(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	name := r.Host + "/private/shell:3"
	_, first := pulling(t, r, k, name, "ci", "pa55")
	awaitLayer(t, r)
	crashed := filepath.Join(t.TempDir(), "crashed")
	if err := os.CopyFS(crashed, os.DirFS(k.docker.Dir)); err != nil {
		t.Fatal(err)
	}
	r.Open()
	expect(t, first(), fsm.Passed, "", "")
	if _, err := os.Stat(filepath.Join(crashed, "images.json")); err == nil {
		t.Fatal("the image was recorded before it came")
	}
	found, err := api(t).ImageInspect(t.Context(), name)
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
	expect(t, next.run(t, next.task(t, "true")), fsm.Passed, "", "") // of an image that was there before
	_, right := pulling(t, r, next, name, "cd", "pa55")
	expect(t, right(), fsm.Passed, "", "")
	if data, err := os.ReadFile(filepath.Join(k.docker.Dir, "pulls.json")); err != nil || string(data) != "{}" {
		t.Errorf("pulls that are over are left: %s, %v", data, err)
	}
}

// TestTidy: what narwhal pulled and nobody uses goes, and nothing else.
func TestTidy(t *testing.T) {
	r, c := registrytest.New(t, ""), api(t)
	r.Open()
	k := newDocker(t, func(c *executor.DockerConfig) { c.Dir = t.TempDir() })
	d, name := k.ex.(*executor.Docker), r.Host+"/public/shell:3"
	there := func(want bool) {
		t.Helper()
		if _, err := c.ImageInspect(t.Context(), name); (err == nil) != want || err != nil && !errdefs.IsNotFound(err) {
			t.Errorf("the image is there: %v, want %t", err, want)
		}
		if _, err := c.ImageInspect(t.Context(), busybox); err != nil {
			t.Fatalf("an image that narwhal did not pull: %v", err)
		}
	}
	tidy := func(want bool) {
		t.Helper()
		freed, err := d.Tidy(t.Context(), 1<<40)
		if err != nil || (freed > 0) != want {
			t.Errorf("freed %d, %v", freed, err)
		}
		there(!want)
	}
	expect(t, k.run(t, k.task(t, "true")), fsm.Passed, "", "") // busybox is in the record too
	task := k.task(t, "echo up; until [ -e go ]; do :; done")
	task.Work.Spec.Image = name
	run := k.start(t, task)
	until(t, task, "up")
	tidy(false)
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	if freed, err := d.Tidy(t.Context(), 0); err != nil || freed != 0 {
		t.Errorf("nothing was wanted: %d, %v", freed, err)
	}
	there(true)
	if err := c.ImageTag(t.Context(), name, r.Host+"/public/somebodys:1"); err != nil {
		t.Fatal(err)
	}
	tidy(false)
	if _, err := c.ImageRemove(t.Context(), r.Host+"/public/somebodys:1", image.RemoveOptions{}); err != nil {
		t.Fatal(err)
	}
	tidy(true)
	if freed, err := d.Tidy(t.Context(), 1<<40); err != nil || freed != 0 {
		t.Errorf("a second time: %d, %v", freed, err)
	}
	var record map[string]any
	data, err := os.ReadFile(filepath.Join(k.docker.Dir, "images.json"))
	if err != nil || json.Unmarshal(data, &record) != nil || len(record) != 1 {
		t.Errorf("the record is %s, %v", data, err)
	}
}
