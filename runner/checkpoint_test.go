package runner

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/secret"
)

// checkpointNode is a testNode with a blob store and a cluster key.
type checkpointNode struct {
	*testNode
	blobs *fakeBlobs
	box   *secret.Box
}

func startCheckpointNode(t *testing.T, realSteps bool) checkpointNode {
	box, err := secret.New(bytes.Repeat([]byte{1}, 32))
	if err != nil {
		t.Fatal(err)
	}
	n := checkpointNode{newTestNode(t), &fakeBlobs{dir: t.TempDir()}, box}
	processes := executor.NewProcess(executor.ProcessConfig{Node: "n1", Attempts: filepath.Join(n.dir, "attempts")},
		slog.New(slog.DiscardHandler))
	t.Cleanup(func() { _ = processes.Close() })
	n.adjust = func(c *Config) {
		if c.Blobs, c.Seal, c.Unseal, c.LeaveRunning = n.blobs, box.Seal, box.Open, !realSteps; realSteps {
			c.Executor = processes
		}
	}
	n.start()
	return n
}

// assignment returns a job with two checkpoints that exports the secret token, and fails in its last step.
func (n checkpointNode) assignment(ref fsm.AttemptRef, token string) link.Assignment {
	a := job(ref, func(j *pipeline.Job) {
		j.Steps = []pipeline.Step{
			{Name: "a", Command: []string{`echo "TOKEN_COPY=$TOKEN" >>"$NARWHAL_ENV"`}, Secrets: []string{"TOKEN"}, Checkpoint: true},
			{Name: "b", Command: []string{"true"}, Checkpoint: true},
			{Name: "c", Command: []string{`echo "copy: $TOKEN_COPY"; exit 3`}},
		}
	})
	sealed, err := n.box.Seal("", "TOKEN", token)
	if err != nil {
		n.t.Fatal(err)
	}
	a.Work.Secrets = map[string][]byte{"TOKEN": sealed}
	return a
}

func (n checkpointNode) removeBlob(c fsm.Checkpoint) {
	if err := os.Remove(filepath.Join(n.blobs.dir, c.Blob.Digest)); err != nil {
		n.t.Fatal(err)
	}
}

func TestResumeFromCheckpoints(t *testing.T) {
	n, attempts := startCheckpointNode(t, true), 0
	run := func(token string, fromStep int, from []fsm.Checkpoint) (fsm.Outcome, string) {
		attempts++
		a := n.assignment(ref(1, attempts, attempts), token)
		a.Work.Checkpoints, a.Work.FromStep = from, fromStep
		n.leader.assign(a)
		o := n.leader.awaitOutcome(t, a.Ref)
		return o, logText(t, n.testNode, a.Ref)
	}
	want := func(token string, from []fsm.Checkpoint, restored int, message string) {
		t.Helper()
		o, log := run(token, 0, from)
		if o.ExitCode != 3 || slices.IndexFunc(o.Steps, func(s fsm.StepResult) bool { return !s.Restored }) != restored ||
			!strings.Contains(log, message) || !strings.Contains(log, "copy: ***\n") {
			t.Errorf("want %d restored steps and %q, got %+v:\n%s", restored, message, o, log)
		}
	}
	first, _ := run("s3cret-value", 0, nil)
	saved := first.Checkpoints
	if len(saved) != 2 || len(saved[0].Blob.Holders) != 2 {
		t.Fatalf("want two replicated checkpoints, got %+v", saved)
	}
	stored, err := os.ReadFile(filepath.Join(n.blobs.dir, saved[0].Blob.Digest))
	if err != nil || bytes.Contains(stored, []byte("TOKEN_COPY")) || bytes.Contains(saved[0].Key, []byte("AGE-SECRET")) {
		t.Errorf("the checkpoint or its key is not encrypted (error: %v)", err)
	}

	want("s3cret-value", saved, 2, "resuming after step b")
	want("another-value", saved, 0, "secrets have changed")
	n.removeBlob(saved[1])
	want("s3cret-value", saved, 1, "resuming after step a")
	if o, log := run("s3cret-value", 2, saved[1:]); o.Cause != fsm.CauseConfig || len(o.Steps) > 0 {
		t.Errorf("a retry from a step ran without its checkpoint: %+v\n%s", o, log)
	}
	n.blobs.err = errors.New("connection refused")
	if o, log := run("s3cret-value", 1, saved[:1]); o.Cause != fsm.CauseNodeLost || len(o.Steps) > 0 {
		t.Errorf("a retry whose checkpoint is on unreachable nodes did not count as a node loss: %+v\n%s", o, log)
	}
	n.blobs.err = nil
	if err := n.box.SetKeys(bytes.Repeat([]byte{2}, 32)); err != nil {
		t.Fatal(err)
	}
	want("s3cret-value", saved, 0, "starting from the first step")
}

func TestCheckpointsSurviveARestart(t *testing.T) {
	n, attempt := startCheckpointNode(t, false), ref(1, 1, 7)
	n.leader.assign(n.assignment(attempt, "s3cret-value"))
	n.exec.awaitRun(t, attempt)
	out := filepath.Join(n.r.dir(attempt), executor.OutDir)
	pack := func(step int) {
		part := filepath.Join(out, "part")
		for _, err := range []error{os.MkdirAll(out, 0o755), os.WriteFile(part, []byte("workspace"), 0o644),
			os.Rename(part, filepath.Join(out, executor.CheckpointFile(step)))} {
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	awaitReport := func(step int) {
		n.leader.await(t, "a checkpoint report", func() bool {
			return slices.ContainsFunc(n.leader.reports, func(r link.Report) bool {
				return r.Checkpoint != nil && r.Checkpoint.Step == step && r.Checkpoint.Attempt == attempt
			})
		})
	}
	pack(0)
	awaitReport(0)
	n.shutdown()
	n.leader.update(func() { n.leader.reports = nil })
	pack(1)
	n.start()
	awaitReport(0)
	awaitReport(1)
	n.exec.exit(attempt, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure})
	if o := n.leader.awaitOutcome(t, attempt); len(o.Checkpoints) != 2 || len(n.blobs.copied) != 2 {
		t.Errorf("got %d checkpoints in the result and %d copies, want 2 of each", len(o.Checkpoints), len(n.blobs.copied))
	}
}
