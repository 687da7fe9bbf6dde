package runner

import (
	"errors"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/fsm"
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
