package runner

import (
	"context"
	"path/filepath"
	"sync"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// logSyncer is a LogReplicator that can make a log durable on a second node.
type logSyncer interface {
	// Sync returns when the first size bytes of the log are durable on a second node, or need no second copy. It
	// limits its own wait.
	Sync(ctx context.Context, ref fsm.AttemptRef, path string, size int64) error
}

// syncLog makes the first size bytes of an attempt's log durable on a second node. It reports whether the log has
// only one copy. A shutdown does not interrupt it, because the result is still reported.
func (r *Runner) syncLog(ctx context.Context, ref fsm.AttemptRef, size int64) (oneCopy bool) {
	syncer, ok := r.cfg.Copies.(logSyncer)
	if !ok {
		return false
	}
	err := syncer.Sync(context.WithoutCancel(ctx), ref, filepath.Join(r.dir(ref), logFile), size)
	if err != nil {
		r.log.Warn("reporting a result whose log has one copy", "attempt", ref.String(), "error", err)
	}
	return err != nil
}

// persistResult closes the log and writes the result to the ledger. The second node syncs the log meanwhile, so its
// fsync and the round trip overlap with the two local fsyncs.
func (r *Runner) persistResult(a *attempt, result fsm.Outcome, sysLog *systemLog) (fsm.Outcome, error) {
	size := sysLog.size()
	var oneCopy bool
	var remote sync.WaitGroup
	remote.Go(func() { oneCopy = r.syncLog(a.ctx, a.ref, size) })
	result.LogBytes = sysLog.close()
	result.LogUnwritten += sysLog.unwritten()
	err := r.ledger.append(record{Ended: &endedRecord{Ref: a.ref, Outcome: result}})
	remote.Wait()
	result.LogOneCopy = oneCopy
	if result.LogBytes != size { // closing added the note about a full disk
		result.LogOneCopy = r.syncLog(a.ctx, a.ref, result.LogBytes)
	}
	return result, err
}

// reportSaved reports the outcomes that an earlier run of narwhal left in the ledger. That run may have exited before
// their logs were synced.
func (r *Runner) reportSaved(ctx context.Context) {
	for ref, o := range r.saved {
		r.attemptWG.Go(func() {
			o.LogOneCopy = r.syncLog(ctx, ref, o.LogBytes)
			r.outbox.put(link.Report{Ref: ref, Outcome: &o})
		})
	}
	r.saved = nil
}
