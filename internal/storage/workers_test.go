package storage

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/copies"
	"github.com/codepr/narwhal/fsm"
)

var workerAttempt = fsm.AttemptRef{Job: fsm.JobID{Build: 1, Seq: 1}, N: 1}

// startWorkerLog returns logs that have the first line of workerAttempt. check runs one round of sealing, in which the
// leader returns size.
func startWorkerLog(t *testing.T) (logs *WorkerLogs, check func(size int64)) {
	t.Helper()
	replicator, err := copies.NewReplicator(copies.Config{})
	if err != nil {
		t.Fatal(err)
	}

	s := &Storage{LogReplicator: replicator}
	s.cfg.Logs.Limit = 100
	logs = &WorkerLogs{Files: openReplicas(t), storage: s, logs: make(map[fsm.AttemptRef]*workerLog)}
	if _, err := logs.Append("worker_1", workerAttempt, 0, []byte("one\n")); err != nil {
		t.Fatal(err)
	}

	return logs, func(size int64) {
		t.Helper()
		ended := func(context.Context, []fsm.AttemptRef) ([]int64, error) { return []int64{size}, nil }
		if err := logs.sealEnded(t.Context(), ended); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWorkerSendsItsLogAfterItsResultAndAnOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs, check := startWorkerLog(t)
		check(-1)
		time.Sleep(10 * workerLogWait)

		check(8)

		if size, err := logs.Append("worker_1", workerAttempt, 4, []byte("two\n")); size != 8 || err != nil {
			t.Errorf("the log has %d bytes: %v", size, err)
		}
	})
}

// A worker deletes its log after ErrLogEnded. It tries again after any other error.
func TestWorkerKeepsTheRestOfASealedLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs, check := startWorkerLog(t)
		check(0)
		time.Sleep(2 * workerLogWait)
		check(0)

		if _, err := logs.Append("worker_1", workerAttempt, 0, []byte("one\n")); !errors.Is(err, ErrLogEnded) {
			t.Errorf("data that the node has: %v", err)
		}
		if _, err := logs.Append("worker_1", workerAttempt, 4, []byte("two\n")); err == nil || errors.Is(err, ErrLogEnded) {
			t.Errorf("new data: %v", err)
		}
	})
}
