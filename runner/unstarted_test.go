package runner

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/supervise"
)

func TestUnstartedIsReportedOnlyIfCertain(t *testing.T) {
	for name, c := range map[string]struct {
		record  supervise.RecordKind
		waitErr error
		want    bool
	}{
		"before the first step": {supervise.RecordBegun, nil, true},
		"in a step":             {supervise.RecordStart, nil, false},
		"contact is lost":       {supervise.RecordBegun, errors.New("the engine is down"), false},
	} {
		n, a := newTestNode(t), ref(1, 1, 7)
		n.start()
		n.leader.assign(job(a, func(j *pipeline.Job) { j.Environment = "production" }))
		run := n.exec.awaitRun(t, a)

		err := supervise.AppendRecord(filepath.Join(run.task.Dir, journalFile), supervise.Record{Kind: c.record})
		if err != nil {
			t.Fatal(err)
		}
		run.err = c.waitErr
		n.exec.exit(a, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, Unstarted: !c.want})

		if o := n.leader.awaitOutcome(t, a); o.Unstarted != c.want {
			t.Errorf("%s: Unstarted = %t", name, o.Unstarted)
		}
		n.shutdown()
	}
}

func TestDeploymentStartsOnlyWithPermission(t *testing.T) {
	n := newTestNode(t)
	allowed, refused := ref(1, 1, 7), ref(2, 1, 8)
	n.leader.noReportAcks = true
	n.start()

	deployment := func(r fsm.AttemptRef) link.Assignment {
		a := job(r, func(j *pipeline.Job) { j.Environment = "production" })
		a.Work.StateVersion = fsm.StateVersion
		return a
	}
	n.leader.assign(deployment(allowed), deployment(refused))

	for _, a := range []fsm.AttemptRef{allowed, refused} {
		n.leader.await(t, "the request of "+a.String(), func() bool {
			return slices.ContainsFunc(n.leader.reports, func(r link.Report) bool { return r.Ref == a && r.Ready })
		})
	}

	n.leader.update(func() {
		n.leader.stale[refused] = true
		n.leader.noReportAcks = false
		n.leader.disconnect()
	})
	n.exec.awaitRun(t, allowed)
	n.exec.exit(allowed, passed())
	n.leader.awaitOutcome(t, allowed)
	n.leader.awaitOutcome(t, refused)
	n.shutdown()

	if count := n.exec.started[refused]; count != 0 {
		t.Errorf("the refused attempt has started %d times", count)
	}
}
