package runner

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// fakeSyncer is a LogReplicator whose Sync calls a function.
type fakeSyncer struct {
	nopLogReplicator
	sync func(ref fsm.AttemptRef, path string, size int64) error
}

func (s fakeSyncer) Sync(_ context.Context, ref fsm.AttemptRef, path string, size int64) error {
	return s.sync(ref, path, size)
}

// Each result waits for the second copy of its whole log, and says so if there is none.
func TestResultWaitsForLogSync(t *testing.T) {
	a := ref(1, 1, 7)
	for name, end := range map[string]func(*testing.T, *testNode){
		"passed": func(t *testing.T, n *testNode) {
			n.leader.assign(job(a))
			n.exec.awaitRun(t, a)
			n.exec.exit(a, passed())
		},
		"canceled": func(t *testing.T, n *testNode) {
			assignment := job(a)
			n.leader.assign(assignment)
			n.exec.awaitRun(t, a)
			assignment.Cancel = true
			n.leader.assign(assignment)
		},
		"plan": func(_ *testing.T, n *testNode) {
			n.leader.assign(link.Assignment{Ref: a, Work: &link.Work{Kind: fsm.KindPlan, Commit: commit()}})
		},
	} {
		for _, syncErr := range []error{nil, errors.New("no other node is alive")} {
			t.Run(name, func(t *testing.T) {
				n := newTestNode(t)
				synced := make(chan int64, 1)
				n.adjust = func(cfg *Config) {
					cfg.Copies = fakeSyncer{sync: func(_ fsm.AttemptRef, path string, size int64) error {
						if info, err := os.Stat(path); err != nil || info.Size() != size {
							t.Errorf("synced %d bytes of %v: %v", size, info, err)
						}
						time.Sleep(10 * time.Millisecond) // time for a wrong early report
						synced <- size
						return syncErr
					}}
				}
				n.start()
				end(t, n)
				o := n.leader.awaitOutcome(t, a)
				if len(synced) == 0 || <-synced != o.LogBytes || o.LogOneCopy != (syncErr != nil) {
					t.Errorf("outcome %+v was reported without its sync, which returns %v", o, syncErr)
				}
			})
		}
	}
}

// The ledger can have an outcome whose log was not synced, because the two happen concurrently.
func TestSavedResultWaitsForLogSync(t *testing.T) {
	n, a := newTestNode(t), ref(1, 1, 7)
	l := mustOpen(t, n.dir+"/ledger")
	err := l.append(record{Accepted: &acceptedRecord{Ref: a, Work: *job(a).Work}},
		record{Ended: &endedRecord{Ref: a, Outcome: fsm.Outcome{Status: fsm.Passed, LogBytes: 70}}})
	if err := errors.Join(err, l.close()); err != nil {
		t.Fatal(err)
	}
	n.adjust = func(cfg *Config) {
		cfg.Copies = fakeSyncer{sync: func(ref fsm.AttemptRef, _ string, size int64) error {
			if ref != a || size != 70 {
				t.Errorf("synced %d bytes of %s", size, ref)
			}
			return errors.New("no other node is alive")
		}}
	}
	n.start()
	if o := n.leader.awaitOutcome(t, a); o.Status != fsm.Passed || !o.LogOneCopy {
		t.Errorf("outcome is %+v", o)
	}
}
