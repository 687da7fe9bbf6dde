package copies

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// uploads is how many sealed logs are on their way into the bucket at a time.
const maxUploads = 4

// put is a sealed log's way into the bucket.
type pendingUpload struct {
	done   chan struct{} // closed when the rest is set
	holder fsm.NodeID
	err    error
}

// upload has the bucket keep what is sealed. The copies of what is being written do not
// wait for it: each round sees how far it has come.
func (c *Replicator) upload(ctx context.Context, ended []*entry) {
	if c.cfg.Bucket == nil {
		return
	}
	for _, e := range ended {
		switch {
		case e.seal == nil || e.replicated || e.uploadFailed:
		case e.upload == nil:
			e.upload = c.startUpload(ctx, e.seal.Log)
		default:
			c.pollUpload(ctx, e)
		}
	}
}

func (c *Replicator) startUpload(ctx context.Context, log fsm.Blob) *pendingUpload {
	p := &pendingUpload{done: make(chan struct{})}
	c.work.Go(func() {
		defer close(p.done)
		select {
		case c.uploadSlots <- struct{}{}:
			p.holder, p.err = c.cfg.Bucket(ctx, log)
			<-c.uploadSlots
		case <-ctx.Done():
			p.err = ctx.Err()
		}
	})
	return p
}

// end takes an upload's end, if it has come to one.
func (c *Replicator) pollUpload(ctx context.Context, e *entry) {
	select {
	case <-e.upload.done:
	default:
		return
	}
	p := e.upload
	if e.upload = nil; p.err != nil {
		e.uploadFailed = true
		if ctx.Err() == nil {
			c.cfg.Log.Info("put sealed log into the bucket, keeping it on nodes for now", "attempt", e.ref.String(), "error", p.err)
		}
		return
	}
	c.markReplicated(e, p.holder)
}
