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
var errDiskHung = errors.New("this node's disk does not answer")

// hangWatch notices a disk that neither takes what it is given nor refuses it. Its node can
// begin no attempt and tell of no end, while its beats, which need no disk, would keep all of
// them its own and bring it more. So it falls silent, and is lost like any node that is.
type hangDetector struct {
	timeout time.Duration // how long the disk may take
	probe   func() error  // returns when the disk has answered
	enabled func() bool   // there are jobs that could run elsewhere; without, the disk is let sleep
	notify  func(hangs bool)
	log     *slog.Logger

	mu        sync.Mutex
	recovered chan struct{} // is closed when the disk answers in time again; nil while it does
}

// run probes the disk until ctx ends.
func (h *hangDetector) run(ctx context.Context) error {
	for pause(ctx, h.timeout/3); ctx.Err() == nil; pause(ctx, h.timeout/3) {
		if !h.enabled() || h.probeInTime() {
			continue
		}
		for ctx.Err() == nil && !h.probeInTime() { // a late answer is no reason to take jobs again
			h.log.Warn("the disk answers, but too late")
		}
		h.markRecovered()
	}
	return nil
}

// answers reports whether the disk does so in time. It hangs as soon as that is up.
func (h *hangDetector) probeInTime() bool {
	marked := make(chan struct{})
	timer := time.AfterFunc(h.timeout, func() {
		defer close(marked)
		h.markHung()
	})
	if err := h.probe(); err != nil { // a refusal is an answer, and told by whoever needs the disk
		h.log.Debug("probe the disk", "error", err)
	}
	if timer.Stop() {
		return true
	}
	<-marked
	return false
}

func (h *hangDetector) markHung() {
	if h.hanging() != nil {
		return
	}
	h.mu.Lock()
	h.recovered = make(chan struct{})
	h.mu.Unlock()
	h.notify(true) // first: the log may be on that disk
	h.log.Error("the disk takes nothing: this node falls silent, for its jobs to run elsewhere", "for", h.timeout)
}

func (h *hangDetector) markRecovered() {
	h.notify(false)
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.recovered)
	h.recovered = nil
}

// hanging is nil unless the disk hangs, and closed when it does so no more.
func (h *hangDetector) hanging() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.recovered
}

// await returns when the disk does not hang, or with ctx's error.
func (h *hangDetector) await(ctx context.Context) error {
	if recovered := h.hanging(); recovered != nil {
		select {
		case <-recovered:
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
