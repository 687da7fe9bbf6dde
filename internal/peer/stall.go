package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// stallTimeout is how long a transfer may make no progress. A node with a hung disk stays alive in gossip and keeps its
// connections open, so nothing else would end the transfer.
const stallTimeout = time.Minute

var errStalled = errors.New("the transfer made no progress")

// watchdog cancels the context of a transfer when its timer expires.
type watchdog struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	timer   *time.Timer
	timeout time.Duration
}

func newWatchdog(ctx context.Context, timeout time.Duration) *watchdog {
	ctx, cancel := context.WithCancelCause(ctx)
	timer := time.AfterFunc(timeout, func() { cancel(fmt.Errorf("%w for %s", errStalled, timeout)) })
	return &watchdog{ctx, cancel, timer, timeout}
}

func (w *watchdog) reset() { w.timer.Reset(w.timeout) }

func (w *watchdog) pause() { w.timer.Stop() }

// stop releases the watchdog after the transfer.
func (w *watchdog) stop() {
	w.timer.Stop()
	w.cancel(nil)
}

// explain replaces err with errStalled if the watchdog canceled the transfer.
func (w *watchdog) explain(err error) error {
	if cause := context.Cause(w.ctx); err != nil && errors.Is(cause, errStalled) {
		return cause
	}
	return err
}

// requestBody watches an upload. The transport reads more only after the node has accepted the previous bytes, so each
// Read counts as progress.
type requestBody struct {
	io.Reader
	watchdog *watchdog
}

// Read implements io.Reader.
func (b requestBody) Read(p []byte) (int, error) {
	b.watchdog.reset()
	n, err := b.Reader.Read(p)
	if err != nil {
		b.watchdog.pause() // the transport has its own timeout for the response header
	}
	return n, err
}

// responseBody watches a download.
type responseBody struct {
	io.ReadCloser
	watchdog *watchdog
}

// Read implements io.Reader.
func (b responseBody) Read(p []byte) (int, error) {
	b.watchdog.reset()
	n, err := b.ReadCloser.Read(p)
	b.watchdog.pause() // a slow caller is not a stall
	if err != nil && !errors.Is(err, io.EOF) {
		err = b.watchdog.explain(err)
	}
	return n, err
}

// Close implements io.Closer.
func (b responseBody) Close() error {
	defer b.watchdog.stop()
	return b.ReadCloser.Close()
}
