package storage

import (
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/storage/replication"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// A restored cluster reuses job IDs, so a node may have the log of another job with the same ID.
func TestLocalLogsOfOtherEpochAreHidden(t *testing.T) {
	replicas, err := copies.OpenReplicaStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	ref := fsm.AttemptRef{Job: fsm.JobID{Build: 1, Seq: 1}, N: 1, Token: fsm.Token{Epoch: 1, Index: 9}}
	if _, err := replicas.Append("owner", ref, 0, nil); err != nil {
		t.Fatal(err)
	}
	for epoch, want := range map[uint64]bool{0: true, 1: true, 2: false} {
		r, err := LocalLogs{Replicas: replicas}.OfEpoch(epoch).Open(ref.Job, ref.N, 0)
		if (err == nil) != want {
			t.Errorf("epoch %d: got error %v, want the log to be found: %v", epoch, err, want)
		}
		if err == nil {
			_ = r.Close()
		}
	}
}

func TestUnsealedLogOfADeadNodeHasOneCopy(t *testing.T) {
	w := apitest.New(t, nil, "a", "b")
	job := apitest.Job(w.Build("test"), 1)
	w.Assign(job, "b")
	w.Finish(job, fsm.Outcome{Status: fsm.Passed, LogBytes: 10})
	for want, alive := range [][]fsm.NodeID{{"a", "b"}, {"a"}} {
		if got := orphanedLogs(w.Nodes["a"].State(), &replication.Planner{Alive: alive}); got != want {
			t.Errorf("with %v alive: %d logs with one copy, want %d", alive, got, want)
		}
	}
}

// The time of the state does not advance while the cluster is idle, for example after a restore.
func TestOldUnsealedLogIsNotCountedInAnIdleCluster(t *testing.T) {
	anHourAgo := func() time.Time { return time.Now().Add(-time.Hour) }
	w := apitest.New(t, func(cfg *api.Config) { cfg.Now = anHourAgo }, "a", "b")
	job := apitest.Job(w.Build("test"), 1)
	w.Assign(job, "b")
	w.Finish(job, fsm.Outcome{Status: fsm.Passed, LogBytes: 10})
	if got := orphanedLogs(w.Nodes["a"].State(), &replication.Planner{Alive: []fsm.NodeID{"a"}}); got != 0 {
		t.Errorf("%d logs with one copy, want 0", got)
	}
}
