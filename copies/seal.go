package copies

import (
	"bytes"
	"context"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// processEnded advances every ended log as far as it can: seal, replicate or upload, register, and finally delete.
func (r *Replicator) processEnded(ctx context.Context) {
	ended := r.endedLogs(time.Now())
	for _, e := range ended {
		if e.seal == nil && e.doneAt.IsZero() {
			r.sealEntry(ctx, e)
		}
	}
	r.upload(ctx, ended)
	r.sendSealed(ctx, ended)
	r.register(ctx, ended)
	r.notifyRegistered(ctx, ended)
	r.mu.Lock()
	defer r.mu.Unlock()
	close(r.roundDone)
	r.roundDone = make(chan struct{})
}

// endedLogs returns the ended logs that still need work. It deletes the finished ones whose grace period has passed.
func (r *Replicator) endedLogs(now time.Time) (ended []*entry) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for ref, e := range r.logs {
		switch {
		case !e.ended:
		case e.doneAt.IsZero() || !e.peerNotified:
			ended = append(ended, e)
		case now.Sub(e.doneAt) >= r.grace(e):
			r.deleteFiles(e)
			delete(r.logs, ref)
		}
	}
	return ended
}

// deleteFiles deletes the original of a sealed log, and its markers.
func (r *Replicator) deleteFiles(e *entry) {
	if e.path == "" { // an adopted seal without a replica
		return
	}
	for _, path := range []string{e.path, e.path + tornSuffix, checksumPath(e.path)} {
		if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			r.cfg.Log.Warn("cannot delete the original of a sealed job log", "attempt", e.ref.String(), "error", err)
		}
	}
}

// grace returns how long to keep the file of a sealed log. A dead node's replica is kept much longer, because it may
// have data that the node lacks when it returns.
func (r *Replicator) grace(e *entry) time.Duration {
	switch {
	case e.owner != r.cfg.Self:
		return replicaRetention
	case e.torn: // the peer deletes its replica, so resealing after a restart would lose the restored data
		return 0
	}
	return r.cfg.Grace
}

// sealEntry seals a log into this node's store, after restoring or marking any data lost in a crash.
func (r *Replicator) sealEntry(ctx context.Context, e *entry) {
	path := e.path
	var intact int64
	var err error
	switch {
	case e.owner != r.cfg.Self:
		path, intact, err = withoutHoles(e.path)
	case e.torn:
		if !r.claim(e) { // a send is in progress; retry next round
			return
		}
		defer r.release(e)
		if path, err = r.restore(ctx, e); err != nil && !errors.Is(err, os.ErrNotExist) {
			if ctx.Err() == nil {
				r.cfg.Log.Debug("cannot restore lost job log data; retrying", "attempt", e.ref.String(), "error", err)
			}
			return
		}
	}
	if path != e.path {
		defer func() { _ = os.Remove(path) }() // a leftover is overwritten next time
	}
	seal := fsm.SealLog{Ref: e.ref}
	var packed []byte
	if err == nil {
		seal.Log, seal.Bytes, packed, err = r.seal(ctx, path)
	}
	if e.owner != r.cfg.Self && path != e.path { // notices do not count, so that a log without holes replaces this one
		seal.Bytes = intact
	}
	switch {
	case errors.Is(err, os.ErrNotExist): // the attempt had no log, or it is already sealed
		e.peerNotified = true
		r.markDone(e)
	case err != nil:
		if ctx.Err() == nil {
			r.cfg.Log.Warn("cannot seal a job log; retrying", "attempt", e.ref.String(), "error", err)
		}
	default:
		seal.Log.Holders = []fsm.NodeID{r.cfg.Self}
		e.packed, e.seal = packed, &seal
	}
}

// register records, in one proposal, the sealed logs that are in the bucket or on two nodes. One node suffices if
// there is no other.
func (r *Replicator) register(ctx context.Context, ended []*entry) {
	var ready []*entry
	var seals []fsm.SealLog
	for _, e := range ended {
		if e.seal != nil && e.replicated && e.doneAt.IsZero() {
			ready, seals = append(ready, e), append(seals, *e.seal)
		}
	}
	if len(seals) == 0 {
		return
	}
	results, err := r.cfg.Register(ctx, seals)
	if err != nil {
		if ctx.Err() == nil {
			r.cfg.Log.Info("cannot register sealed logs; retrying", "logs", len(seals), "error", err)
		}
		return
	}
	for i, e := range ready {
		switch {
		case errors.Is(results[i], fsm.ErrNotEnded): // the attempt's result is not committed yet
			continue
		case results[i] != nil:
			r.cfg.Log.Info("sealed log rejected", "attempt", e.ref.String(), "reason", results[i])
		}
		r.markDone(e)
	}
}

func (r *Replicator) markDone(e *entry) {
	e.doneAt = time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	e.done = true
}

// seal compresses the log at path into this node's store. If the log is small, packed holds the compressed data.
func (r *Replicator) seal(ctx context.Context, path string) (b fsm.Blob, size int64, packed []byte, err error) {
	info, err := os.Stat(path)
	if err != nil {
		return b, 0, nil, err
	}
	if info.Size() <= maxPacked { // incompressible data grows by only a few bytes
		var buf bytes.Buffer
		if size, err = r.sealer.Seal(&buf, path); err != nil {
			return b, 0, nil, err
		}
		packed = buf.Bytes()
		b.Digest, b.Size, err = r.cfg.Sealed.Put(ctx, bytes.NewReader(packed), 2*maxPacked)
		return b, size, packed, err
	}
	pr, pw := io.Pipe()
	var wg sync.WaitGroup
	wg.Go(func() {
		size, err = r.sealer.Seal(pw, path)
		_ = pw.CloseWithError(err) // a nil error means EOF
	})
	digest, n, putErr := r.cfg.Sealed.Put(ctx, pr, 2*info.Size()+maxPacked)
	_ = pr.CloseWithError(putErr)
	wg.Wait()
	return fsm.Blob{Digest: digest, Size: n}, size, nil, errors.Join(putErr, err)
}
