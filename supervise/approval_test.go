package supervise_test

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/supervise"
)

// manualJob returns a job whose step s1 is manual.
func manualJob(t *testing.T, commands ...string) *job {
	j := newJob(t, commands...)
	j.task.Job, j.task.Desk, j.task.Steps[1].Manual = "42.1", supervise.NewApprovals(), true
	return j
}

// waitForApprovalPrompt follows the log until step s1 is awaiting approval.
func (j *job) waitForApprovalPrompt(ctx context.Context) {
	for line, err := range joblog.Follow(ctx, j.log(), 0, nil) {
		if err != nil {
			j.t.Errorf("wait for the approval prompt: %v", err)
			return
		}
		if strings.Contains(line.Text, "step s1 is awaiting approval: narwhal approve 42.1 --step s1") {
			return
		}
	}
}

func TestManualStep(t *testing.T) {
	j := manualJob(t, "echo test", "echo deploy", "echo after", "echo beside")
	j.task.Steps[1].Timeout = time.Nanosecond << 34 // waiting for approval does not count
	j.task.Steps[3].Parallel = true
	done := make(chan fsm.Outcome, 1)
	go func() { done <- j.run(t.Context()) }()
	j.waitForApprovalPrompt(t.Context())
	j.waitForLine(t.Context(), "beside")
	if strings.Contains(j.output(), "deploy") {
		t.Error("the step ran before it was approved")
	}
	j.task.Desk.Decide(supervise.Decision{Step: "other", Approve: true})
	j.task.Desk.Decide(supervise.Decision{Step: "s1", Approve: true, By: "me"})
	j.task.Desk.Decide(supervise.Decision{Step: "s1", By: "too late"})
	expect(t, <-done, fsm.Passed, "", 0, "")
	if got := j.output(); !strings.Contains(got, "1 deploy\n2 after\n") {
		t.Errorf("output = %q", got)
	}
	records := j.records()
	decided := slices.IndexFunc(records, func(r supervise.Record) bool { return r.Kind == supervise.RecordDecided })
	if got := supervise.WaitingSteps(records[:decided]); !slices.Equal(got, []int{1}) {
		t.Errorf("waiting steps before the decision = %v, want [1]", got)
	}
	if got := supervise.WaitingSteps(records); len(got) > 0 {
		t.Errorf("waiting steps at the end = %v, want none", got)
	}
}

func TestManualStepApprovedEarly(t *testing.T) {
	j := manualJob(t, "echo test", "echo deploy")
	j.task.Desk.Decide(supervise.Decision{Step: "s1", Approve: true, By: "me"})
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	if supervise.Has(j.records(), supervise.RecordWait) {
		t.Error("the step waited although it was already approved")
	}
}

func TestManualStepRejected(t *testing.T) {
	for _, allowed := range []bool{false, true} {
		j := manualJob(t, "echo test", "echo deploy", "echo told", "echo after")
		j.task.Steps[1].AllowFailure, j.task.Steps[2].On = allowed, "on_failure"
		j.task.Desk.Decide(supervise.Decision{Step: "s1", By: "me"})
		o := j.run(t.Context())
		if s := o.Steps[1]; s.Status != fsm.Failed || s.Cause != fsm.CauseRejected || s.Allowed != allowed {
			t.Errorf("step = %+v, want rejected", s)
		}
		want := "0 test\n2 told\n"
		if allowed {
			want = "0 test\n3 after\n"
			expect(t, o, fsm.Passed, "", 0, "")
		} else {
			expect(t, o, fsm.Failed, fsm.CauseRejected, 0, "step s1: rejected by me")
		}
		if got := j.output(); got != want {
			t.Errorf("output = %q, want %q", got, want)
		}
	}
}

func TestManualStepIsCanceledAndTimesOut(t *testing.T) {
	j := manualJob(t, "echo test", "echo deploy")
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan fsm.Outcome, 1)
	go func() { done <- j.run(ctx) }()
	j.waitForApprovalPrompt(t.Context())
	cancel()
	if o := <-done; o.Status != fsm.Canceled || o.Steps[1].Status != fsm.Canceled {
		t.Errorf("outcome = %+v, want canceled", o)
	}
	j = manualJob(t, "true", "echo deploy")
	j.task.Timeout = 2 * time.Second
	if o := j.run(t.Context()); o.Status != fsm.Failed || o.Cause != fsm.CauseTimeout || j.output() != "" {
		t.Errorf("outcome = %+v, want a timeout", o)
	}
}

// TestManualStepOverControlSocket checks that an approval is accepted only for a manual step and with the right key.
// The job does not have that key.
func TestManualStepOverControlSocket(t *testing.T) {
	j := manualJob(t, "echo test", "echo deploy")
	j.task.Steps[1].Lock = supervise.HashKey("key")
	j.task.SocketDir = j.dir
	if err := supervise.WriteSpec(j.dir, j.task); err != nil {
		t.Fatal(err)
	}
	child := exec.CommandContext(t.Context(), os.Args[0])
	child.Env = append(os.Environ(), mainEnv+"="+j.dir)
	if err := child.Start(); err != nil {
		t.Fatal(err)
	}
	j.waitForApprovalPrompt(t.Context())
	socket := filepath.Join(j.dir, supervise.ControlSocket)
	for _, decision := range []supervise.Decision{
		{Step: "s0", Approve: true, Key: "key"}, {Step: "s1", Approve: true}, {Step: "s1", Approve: true, Key: j.task.Steps[1].Lock},
	} {
		if err := supervise.SendDecision(t.Context(), socket, decision); err == nil {
			t.Errorf("invalid decision %+v was accepted", decision)
		}
	}
	if err := supervise.SendDecision(t.Context(), socket, supervise.Decision{Step: "s1", Approve: true, By: "me", Key: "key"}); err != nil {
		t.Error(err)
	}
	if err := child.Wait(); err != nil {
		t.Error(err)
	}
	if got := j.output(); got != "0 test\n1 deploy\n" {
		t.Errorf("output = %q", got)
	}
}
