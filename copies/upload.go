package copies

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// maxUploads is the number of concurrent uploads to the bucket.
const maxUploads = 4

// pendingUpload is the upload of one sealed log to the bucket.
type pendingUpload struct {
	done   chan struct{} // closed once holder and err are set
	holder fsm.NodeID
	err    error
}

// upload starts uploads of sealed logs and collects the finished ones. It never waits for an upload; each round
// polls for progress.
func (r *Replicator) upload(ctx context.Context, ended []*entry) {
	if r.cfg.Bucket == nil {
		return
	}
	for _, e := range ended {
		switch {
		case e.seal == nil || e.replicated || e.uploadFailed:
		case e.upload == nil:
			e.upload = r.startUpload(ctx, e.seal.Log)
		default:
			r.pollUpload(ctx, e)
		}
	}
}

func (r *Replicator) startUpload(ctx context.Context, log fsm.Blob) *pendingUpload {
	p := &pendingUpload{done: make(chan struct{})}
	r.background.Go(func() {
		defer close(p.done)
		select {
		case r.uploadSlots <- struct{}{}:
			p.holder, p.err = r.cfg.Bucket(ctx, log)
			<-r.uploadSlots
		case <-ctx.Done():
			p.err = ctx.Err()
		}
	})
	return p
}

// pollUpload handles the result of an upload, if it has finished.
func (r *Replicator) pollUpload(ctx context.Context, e *entry) {
	select {
	case <-e.upload.done:
	default:
		return
	}
	p := e.upload
	if e.upload = nil; p.err != nil {
		e.uploadFailed = true
		if ctx.Err() == nil {
			r.cfg.Log.Info("cannot upload a sealed log to the bucket; keeping it on nodes for now",
				"attempt", e.ref.String(), "error", p.err)
		}
		return
	}
	r.markReplicated(e, p.holder)
}
