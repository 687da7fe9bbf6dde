package executor_test

import (
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

const unavailableImage = "127.0.0.1:1/no/such:image"

// TestUnavailableStepImage checks that if a step with allow_failure has an unavailable image, only that step errors
// and the other steps run. Without allow_failure, the job does not start.
func TestUnavailableStepImage(t *testing.T) {
	t.Parallel()
	h, c := newDocker(t), engineClient(t)
	newTask := func(allowed bool) executor.Task {
		task := h.task(t, "echo first", "echo scanned", "echo last")
		task.Work.Spec.Steps[1].Image, task.Work.Spec.Steps[1].AllowFailure = unavailableImage, allowed
		task.Work.Spec.Steps = append(task.Work.Spec.Steps, pipeline.Step{Name: "else", Image: deriveImage(t, "ENV MARK=another"), Command: []string{"echo $MARK"}},
			pipeline.Step{Name: "cry", Command: []string{"echo cried"}, When: pipeline.When{On: pipeline.OnFailure}})
		return task
	}
	task := newTask(true)
	o := h.run(t, task)
	expect(t, o, fsm.Passed, "", "")
	if s := o.Steps[1]; s.Status != fsm.Errored || s.Cause != fsm.CauseImagePull || !s.Allowed {
		t.Errorf("step = %+v, want an allowed image_pull error", s)
	}
	if got := stepOutput(t, task); got != "first\nlast\nanother\n" {
		t.Errorf("output = %q", got)
	}
	waitForLogText(t, task, "step s1: pull image "+unavailableImage)

	task = newTask(false)
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseImagePull, "step s1: pull image "+unavailableImage)
	if got := stepOutput(t, task); got != "" {
		t.Errorf("output = %q, want none", got)
	}

	// Two steps use the image, and only one has allow_failure.
	task = newTask(true)
	task.Work.Spec.Steps[2].Image = unavailableImage
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseImagePull, "step s2: pull image "+unavailableImage)

	// A skipped step needs no image.
	task = newTask(false)
	task.Work.Spec.Steps[1].Skip = "not on this branch"
	expect(t, h.run(t, task), fsm.Passed, "", "")

	// The job has no other step container, and narwhal restarts while it runs.
	task = h.task(t, "echo up; while [ ! -e go ]; do sleep 0.02; done", "echo scanned")
	task.Work.Spec.Steps[1].Image, task.Work.Spec.Steps[1].AllowFailure = unavailableImage, true
	h.startInKilledProcess(t, task)
	run, err := h.ex.Adopt(t.Context(), task)
	if err != nil {
		t.Fatal(err)
	}
	touch(t, task.Workspace+"/go")
	o = wait(t, run)
	expect(t, o, fsm.Passed, "", "")
	if o.Steps[1].Cause != fsm.CauseImagePull {
		t.Errorf("step = %+v, want cause image_pull", o.Steps[1])
	}
	if left := nodeResources(t, c, h.node); len(left) > 1 { // the node's network
		t.Errorf("leftover resources: %v", left)
	}
}
