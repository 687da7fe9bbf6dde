package runner

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// errDiskHung closes the stream to the leader when the disk hangs.
var errDiskHung = errors.New("this node's disk is not responding")

// hangDetector detects a disk on which writes neither succeed nor fail. Such a node cannot start attempts or report
// outcomes. Heartbeats do not need the disk, so the node would keep its jobs and be assigned more. It therefore
// stops sending heartbeats, and the leader treats it as lost.
type hangDetector struct {
	timeout time.Duration // maximum duration of a probe
	probe   func() error  // returns when the disk has responded
	enabled func() bool   // true if other nodes could take over running jobs; otherwise the disk is not probed
	notify  func(hangs bool)
	log     *slog.Logger

	mu        sync.Mutex
	recovered chan struct{} // closed when the disk recovers; nil while it is healthy
}

// run probes the disk until ctx is done.
func (h *hangDetector) run(ctx context.Context) error {
	for backoff.Sleep(ctx, h.timeout/3) && ctx.Err() == nil {
		if !h.enabled() || h.probeInTime() {
			continue
		}
		for ctx.Err() == nil && !h.probeInTime() { // a late response does not count as recovery
			h.log.Warn("disk responded after the timeout")
		}
		h.markRecovered()
	}
	return nil
}

// probeInTime reports whether the disk responds within the timeout. It marks the disk as hung as soon as the timeout
// expires, without waiting for the probe.
func (h *hangDetector) probeInTime() bool {
	marked := make(chan struct{})
	timer := time.AfterFunc(h.timeout, func() {
		defer close(marked)
		h.markHung()
	})
	if err := h.probe(); err != nil { // an error is a response; real writes will report it
		h.log.Debug("disk probe failed", "error", err)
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
	h.notify(true) // before logging, which may block on the same disk
	h.log.Error("disk is not responding; stopping heartbeats so that jobs are rescheduled", "for", h.timeout)
}

func (h *hangDetector) markRecovered() {
	h.notify(false)
	h.mu.Lock()
	defer h.mu.Unlock()
	close(h.recovered)
	h.recovered = nil
}

// hanging returns nil if the disk is healthy, and otherwise a channel that is closed when it recovers.
func (h *hangDetector) hanging() <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.recovered
}

// await blocks while the disk hangs. It returns ctx.Err().
func (h *hangDetector) await(ctx context.Context) error {
	if recovered := h.hanging(); recovered != nil {
		select {
		case <-recovered:
		case <-ctx.Done():
		}
	}
	return ctx.Err()
}

// probeDisk writes one byte, and may sync it. It overwrites in place, so it needs no free space.
func probeDisk(path string, sync bool) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.WriteString("\n")
	if sync {
		err = errors.Join(err, f.Sync())
	}
	return errors.Join(err, f.Close())
}
