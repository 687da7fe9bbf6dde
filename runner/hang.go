package runner

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"
)

// errHangs ends the stream of a node whose disk hangs.
var errHangs = errors.New("this node's disk does not answer")

// hangWatch notices a disk that neither takes what it is given nor refuses it. Its node can
// begin no attempt and tell of no end, while its beats, which need no disk, would keep all of
// them its own and bring it more. So it falls silent, and is lost like any node that is.
type hangWatch struct {
	after   time.Duration // how long the disk may take
	probe   func() error  // returns when the disk has answered
	matters func() bool   // there are jobs that could run elsewhere; without, the disk is let sleep
	tell    func(hangs bool)
	log     *slog.Logger

	mu   sync.Mutex
	over chan struct{} // is closed when the disk answers in time again; nil while it does
}

// run probes the disk until ctx ends.
func (h *hangWatch) run(ctx context.Context) error {
	for pause(ctx, h.after/3); ctx.Err() == nil; pause(ctx, h.after/3) {
		if !h.matters() || h.answers() {
			continue
		}
		for ctx.Err() == nil && !h.answers() { // a late answer is no reason to take jobs again
			h.log.Warn("the disk answers, but too late")
		}
		h.end()
	}
	return nil
}

// answers reports whether the disk does so in time. It hangs as soon as that is up.
func (h *hangWatch) answers() bool {
	noted := make(chan struct{})
	timer := time.AfterFunc(h.after, func() {
		defer close(noted)
		h.begin()
	})
	if err := h.probe(); err != nil { // a refusal is an answer, and told by whoever needs the disk
		h.log.Debug("probe the disk", "error", err)
	}
	if timer.Stop() {
		return true
	}
	<-noted
	return false
}

func (h *hangWatch) begin() {
	if h.hanging() != nil {
		return
	}
	h.mu.Lock()
	h.over = make(chan struct{})
	h.mu.Unlock()
	h.tell(true) // first: the log may be on that disk
	h.log.Error("the disk takes nothing: this node falls silent, for its jobs to run elsewhere", "for", h.after)
}

func (h *hangWatch) end() {
	h.tell(false)
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.over)
	h.over = nil
}

// hanging is nil unless the disk hangs, and closed when it does so no more.
func (h *hangWatch) hanging() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.over
}

// await returns when the disk does not hang, or with ctx's error.
func (h *hangWatch) await(ctx context.Context) error {
	if over := h.hanging(); over != nil {
		select {
		case <-over:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// probeDisk has a byte written down. In place, so that it takes no new room.
func probeDisk(path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n")
	return errors.Join(err, f.Sync(), f.Close())
}
