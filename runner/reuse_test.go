package runner

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// fakeResults has the same result for every key.
type fakeResults struct {
	result fsm.JobResult
	err    error
}

func (f fakeResults) FindResult(_ context.Context, _ string, _ []string, _, key string) (fsm.JobResult, bool, error) {
	f.result.Key = key
	return f.result, true, f.err
}

type lostBlobs struct{ Blobs }

func (lostBlobs) Path(context.Context, fsm.Blob) (string, error) { return "", ErrNoBlob }

func reusableJob(r fsm.AttemptRef) link.Assignment {
	a := job(r, func(j *pipeline.Job) { j.Reuse, j.Clone.Skip = &pipeline.Reuse{}, true })
	a.Work.ResultScopes = []string{"own", "other"}
	return a
}

func TestJobRunsIfItsResultIsUnusable(t *testing.T) {
	for reason, results := range map[string]fakeResults{
		"artifacts are unavailable": {result: fsm.JobResult{Artifacts: &fsm.Artifacts{}}},
		"one of its steps failed":   {result: fsm.JobResult{Failed: true}},
		"cannot look up":            {err: errors.New("no leader")},
	} {
		n, a := newTestNode(t), ref(1, 1, 7)
		n.adjust = func(c *Config) { c.Results, c.Blobs = results, lostBlobs{} }
		n.start()
		n.leader.assign(reusableJob(a))
		n.exec.awaitRun(t, a)
		n.exec.exit(a, passed())
		if r := n.leader.awaitOutcome(t, a).Reuse; r == nil || r.From != nil || r.Scope != "own" || r.Key == "" {
			t.Errorf("%s: the report is %+v", reason, r)
		}
		n.shutdown()
		path, _ := n.r.Logs().Path(a.Job, 1)
		if text, err := os.ReadFile(path); !strings.Contains(string(text), reason) {
			t.Errorf("the log lacks %q: %s, %v", reason, text, err)
		}
	}
}

// shellExecutor starts runs that accept shells.
type shellExecutor struct{ *fakeExecutor }

type shellRun struct{ executor.Run }

func (e shellExecutor) Start(ctx context.Context, t executor.Task) (executor.Run, error) {
	run, err := e.fakeExecutor.Start(ctx, t)
	return shellRun{run}, err
}

func (shellRun) Enter(context.Context) (io.ReadWriteCloser, error) { return nil, nil }

// The input key survives a restart. A job cannot report a key by itself, and has none after a shell was opened in it.
func TestReuseReportComesFromTheNode(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) {
		c.LeaveRunning, c.Executor, c.Results = true, shellExecutor{n.exec}, fakeResults{result: fsm.JobResult{Failed: true}}
	}
	n.start()
	adopted, entered, plain := ref(1, 1, 7), ref(2, 1, 8), ref(3, 1, 9)
	n.leader.assign(reusableJob(adopted), reusableJob(entered), job(plain))
	n.leader.await(t, "all jobs to start", func() bool { return len(n.leader.reports) == 3 })
	for {
		if _, err := n.r.Enter(t.Context(), entered.Job, 1); err == nil {
			break
		} else if !errors.Is(err, ErrNotRunning) { // the start is reported just before shells are accepted
			t.Fatal(err)
		}
	}
	n.shutdown()
	n.start()
	for _, a := range []fsm.AttemptRef{adopted, entered, plain} {
		n.exec.exit(a, fsm.Outcome{Status: fsm.Passed, Reuse: &fsm.ReuseReport{Scope: "forged"}})
		if r := n.leader.awaitOutcome(t, a).Reuse; (r != nil) != (a == adopted) || r != nil && r.Scope != "own" {
			t.Errorf("attempt %s reported %+v", a, r)
		}
	}
	n.shutdown()
}

// Without an engine, tests that need Docker may be skipped. With one, a job pulls and pushes images that no key covers.
func TestReuseAndThePrivateEngine(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) {
		c.Results = fakeResults{result: fsm.JobResult{Failed: true}}
		c.Node.Allow = pipeline.Allowlist{"engine"}
	}
	n.start()

	run := func(r fsm.AttemptRef, hasEngine, usesEngine bool) *fsm.ReuseReport {
		a := reusableJob(r)
		a.Work.Engine = hasEngine
		n.leader.assign(a)
		n.exec.awaitRun(t, r)
		if usesEngine {
			if err := os.WriteFile(filepath.Join(n.r.dir(r), "engine-started"), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
		n.exec.exit(r, passed())
		return n.leader.awaitOutcome(t, r).Reuse
	}

	without := run(ref(1, 1, 7), false, false)
	if again := run(ref(2, 1, 8), false, false); again.Key != without.Key {
		t.Fatal("equal jobs have different keys")
	}
	if with := run(ref(3, 1, 9), true, false); with.Key == without.Key {
		t.Error("a job with an engine has the key of one without")
	}
	if used := run(ref(4, 1, 10), true, true); used != nil {
		t.Errorf("a job that has used its engine stores the result %+v", used)
	}
}
