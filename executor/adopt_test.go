package executor_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/pipeline"
)

// TestAdoptWithSidecars checks that a job with a service and a step container is adopted as a whole.
func TestAdoptWithSidecars(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, "echo first", "echo up; while [ ! -e go ]; do sleep 0.05; done; "+queryService("db"))
	task.Work.Spec.Steps[1].Image = deriveImage(t, "ENV MARK=another")
	db := shellService("db", greetingServer, nil)
	db.Env = map[string]string{"GREETING": "still here"}
	task.Work.Spec.Services = []pipeline.Service{db}
	h.startInKilledProcess(t, task)
	if err := h.ex.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == task.Ref }); err != nil {
		t.Fatal(err)
	}
	run, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "first\nup\nstill here\n" {
		t.Errorf("output = %q", got)
	}
	if left := nodeResources(t, c, h.node); len(left) != 0 {
		t.Errorf("leftover resources: %v", left)
	}
}

// TestStepsShareTheNetwork checks that a server that one step starts is at localhost for later steps, whatever their
// image.
func TestStepsShareTheNetwork(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	serve := func(port, response string) string {
		return "echo " + response + " > " + port + "; (while :; do nc -l -p " + port + " < " + port + "; done) > /dev/null 2>&1 &"
	}
	fetch := func(port string) string {
		return "until [ -s got" + port + " ]; do nc -w 2 127.0.0.1 " + port + " < /dev/null > got" + port + " 2> /dev/null || sleep 0.05; done; cat got" + port
	}
	for name, services := range map[string][]pipeline.Service{
		"alone": nil, "with a service": {shellService("db", "sleep 600", nil)},
	} {
		t.Run(name, func(t *testing.T) {
			task := h.task(t, serve("9001", "of the job"), fetch("9001")+"; "+serve("9002", "of a step"), fetch("9002"))
			task.Work.Spec.Steps[1].Image = deriveImage(t, "ENV MARK=another")
			task.Work.Spec.Services = services
			expect(t, h.run(t, task), fsm.Passed, "", "")
			if got := stepOutput(t, task); got != "of the job\nof a step\n" {
				t.Errorf("output = %q", got)
			}
		})
	}
}

// TestAdoptNotBegunWithStepContainers checks that Adopt removes a job that has step containers and has not begun, so
// that the job can start again. Some of its containers may not exist, and no step has run.
func TestAdoptNotBegunWithStepContainers(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task, id := createNotBegun(t, h, c, func(task *executor.Task, _ *container.Config, _ *container.HostConfig) {
		task.Work.Spec.Steps[0].Image = deriveImage(t, "ENV MARK=another")
	})
	expectGone(t, h, c, task, id)
}

// TestAdoptWithoutJobContainer simulates a narwhal that exited while it was creating the sidecars.
func TestAdoptWithoutJobContainer(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, "echo up; sleep 600")
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 600", nil)}
	h.startInKilledProcess(t, task)
	id := "narwhal-" + string(h.node) + "-" + task.Ref.Job.String() + "-1-" + task.Ref.Token.String()
	if _, err := c.ContainerRemove(t.Context(), id, client.ContainerRemoveOptions{Force: true}); err != nil {
		t.Fatal(err)
	}
	if _, err := h.ex.Adopt(t.Context(), task); !errors.Is(err, executor.ErrGone) {
		t.Errorf("Adopt error = %v, want ErrGone", err)
	}
	if left := nodeResources(t, c, h.node); len(left) != 0 {
		t.Errorf("leftover resources: %v", left)
	}
}

// TestSweepRemovesAllAttemptResources checks that Sweep removes an attempt's containers, network and volumes, and
// nothing of a kept attempt or of another node.
func TestSweepRemovesAllAttemptResources(t *testing.T) {
	t.Parallel()
	h, other, c := newDocker(t), newDocker(t), engineClient(t)
	withVolume := deriveImage(t, "VOLUME /data")
	var runs []executor.Run
	var tasks []executor.Task
	for _, owner := range []*harness{h, h, other} {
		task := owner.task(t, "echo x > /data/x; echo up; sleep 600")
		task.Work.Spec.Image = withVolume
		task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 600", nil)}
		task.Secrets = map[string]string{"A": "b"}
		runs, tasks = append(runs, owner.start(t, task)), append(tasks, task)
		waitForLine(t, task, "up")
	}
	count := func(node fsm.NodeID) (n int) {
		volumes, err := c.VolumeList(t.Context(), client.VolumeListOptions{})
		if err != nil {
			t.Fatal(err)
		}
		for _, v := range volumes.Items {
			if v.Labels["narwhal.node"] == string(node) {
				n++
			}
		}
		return n + len(nodeResources(t, c, node))
	}
	if n, m := count(h.node), count(other.node); n != 8 || m != 4 { // two containers, a network and a volume per attempt
		t.Errorf("before Sweep: %d and %d resources, want 8 and 4", n, m)
	}
	if err := h.ex.Sweep(t.Context(), func(ref fsm.AttemptRef) bool { return ref == tasks[0].Ref }); err != nil {
		t.Fatal(err)
	}
	if n, m := count(h.node), count(other.node); n != 4 || m != 4 {
		t.Errorf("after Sweep: %d and %d resources, want 4 and 4", n, m)
	}
	expect(t, wait(t, runs[1]), fsm.Errored, fsm.CauseNodeLost, "")
	for _, i := range []int{0, 2} {
		stop(t, runs[i], 0)
		wait(t, runs[i])
	}
	if n, m := count(h.node), count(other.node); n != 0 || m != 0 {
		t.Errorf("after all jobs ended: %d and %d resources, want none", n, m)
	}
}

// TestSweepRemovesThePreviousNode replaces a node by one with the same data directory. The other node has a directory
// inside that one.
func TestSweepRemovesThePreviousNode(t *testing.T) {
	t.Parallel()
	needs.Docker(t)
	dir, c := mountableDir(t), engineClient(t)
	newNodeIn := func(dir string) *harness {
		attempts := filepath.Join(dir, "attempts")
		if err := os.MkdirAll(attempts, 0o755); err != nil {
			t.Fatal(err)
		}

		h := newDocker(t, func(cfg *executor.DockerConfig) { cfg.Dir = dir })
		h.attempts = attempts
		return h
	}

	previous, other := newNodeIn(dir), newNodeIn(filepath.Join(dir, "other"))
	for _, h := range []*harness{previous, other} {
		task := h.task(t, "echo up; sleep 600")
		task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 600", nil)}
		h.start(t, task)
		waitForLine(t, task, "up")
	}

	want := len(nodeResources(t, c, other.node))
	if err := newNodeIn(dir).ex.Sweep(t.Context(), func(fsm.AttemptRef) bool { return true }); err != nil {
		t.Fatal(err)
	}
	if left := nodeResources(t, c, previous.node); len(left) != 0 {
		t.Errorf("the previous node has left %v", left)
	}
	if left := nodeResources(t, c, other.node); len(left) != want {
		t.Errorf("the other node has %v, want %d resources", left, want)
	}
}
