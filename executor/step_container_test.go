package executor_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestStepsWithOwnImages(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	marked, user := deriveImage(t, "ENV MARK=another"), deriveImage(t, "USER 1000:1000")
	task := h.task(t, "echo made > file; echo mark $MARK", "echo mark $MARK; cat file; echo $NARWHAL_ATTEMPT >> file; touch /mine",
		"cat file; id -u; echo more > users", "cat users; [ ! -e /mine ] && echo elsewhere")
	steps := task.Work.Spec.Steps
	steps[1].Image, steps[2].Image, steps[3].Image = marked, user, busybox // the job's own image needs no step container
	run := h.start(t, task)
	args := make(client.Filters).Add("label", "narwhal.token="+task.Ref.Token.String(), "narwhal.role=satellite")
	if found, err := c.ContainerList(t.Context(), client.ContainerListOptions{All: true, Filters: args}); err != nil || len(found.Items) > 2 {
		t.Errorf("step containers: %v, %v; want at most 2", found.Items, err)
	}
	expect(t, wait(t, run), fsm.Passed, "", "")
	if got := stepOutput(t, task); got != "mark\nmark another\nmade\nmade\n1\n1000\nmore\nelsewhere\n" {
		t.Errorf("output = %q", got)
	}
	if left := nodeResources(t, c, h.node); len(left) != 1 { // the node's network
		t.Errorf("leftover resources: %v", left)
	}
}

func TestStepContainerOutOfMemory(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	other := deriveImage(t, "ENV MARK=another")
	task := h.task(t, "echo first", "exec tail /dev/zero")
	task.Work.Spec.Resources.Memory = 64 << 20
	task.Work.Spec.Steps[1].Image = other
	o := h.run(t, task)
	expect(t, o, fsm.Failed, fsm.CauseOOM, "memory limit of 64 MiB")
	if o.PeakMemory < 32<<20 {
		t.Errorf("peak memory = %d bytes, want at least 32 MiB", o.PeakMemory)
	}
}

func TestStepContainerKilledFromOutside(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := h.task(t, "echo up; sleep 600")
	task.Work.Spec.Steps[0].Image = deriveImage(t, "ENV MARK=another")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	if _, err := c.ContainerKill(t.Context(), "narwhal-"+string(h.node)+"-"+task.Ref.Job.String()+"-1-"+task.Ref.Token.String()+"-satellite-s1", client.ContainerKillOptions{Signal: "KILL"}); err != nil {
		t.Fatal(err)
	}
	o := wait(t, run)
	if o.Status != fsm.Errored || !strings.Contains(o.Message, "container") {
		t.Errorf("got %+v", o)
	}
}

func TestStepContainerStop(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "trap 'echo tidied; exit 5' TERM; sh -c 'echo up; exec sleep 600' & wait")
	task.Work.Spec.Steps[0].Image = deriveImage(t, "ENV MARK=another")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	stop(t, run, time.Minute)
	expect(t, wait(t, run), fsm.Canceled, fsm.CauseCanceled, "")
	if got := stepOutput(t, task); got != "up\ntidied\n" {
		t.Errorf("output = %q", got)
	}
}

// withSecrets returns a job that receives four secrets. The steps use two of them. The third has a reserved name,
// and the job does not request the fourth.
func withSecrets(t *testing.T, h *harness) executor.Task {
	task := h.task(t, `echo "$TOKEN"; echo ${TOKEN#s}; [ -z "$OTHER" ] && echo none`, `[ "${#OTHER}" = 14 ] && echo there; env`)
	task.Work.Spec.Secrets = []string{"TOKEN", "NARWHAL_JOB"}
	task.Work.Spec.Steps[1].Secrets = []string{"OTHER"}
	task.Secrets = map[string]string{"TOKEN": "s3cr3t-t0k3n", "OTHER": "an other value", "NARWHAL_JOB": "forged", "UNNAMED": "never-given"}
	return task
}

// TestSecretsAreNotStored searches the container's configuration and the attempt's directory for the secrets.
func TestSecretsAreNotStored(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	task := withSecrets(t, h)
	task.Work.Spec.Steps = append(task.Work.Spec.Steps, pipeline.Step{Name: "late",
		Command: []string{"cat /narwhal/job/spec.json; cat /proc/1/environ || echo hidden; echo up; while [ ! -e go ]; do sleep 0.05; done"}})
	run := h.start(t, task)
	waitForLine(t, task, "up")
	id := "narwhal-" + string(h.node) + "-" + task.Ref.Job.String() + "-1-" + task.Ref.Token.String()
	inspected, err := c.ContainerInspect(t.Context(), id, client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}
	text := string(inspected.Raw)
	err = filepath.WalkDir(task.Dir, func(path string, entry os.DirEntry, err error) error {
		if err != nil || !entry.Type().IsRegular() {
			return err
		}
		data, err := os.ReadFile(path)
		text += string(data)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, secret := range task.Secrets {
		if secret != "forged" && strings.Contains(text, secret) {
			t.Errorf("found the secret %q", secret)
		}
	}
	touch(t, filepath.Join(task.Workspace, "go"))
	expect(t, wait(t, run), fsm.Passed, "", "")
	if got := stepOutput(t, task); strings.Contains(got, "forged") || strings.Contains(got, "TOKEN=s3") {
		t.Errorf("output = %q", got)
	}
}
