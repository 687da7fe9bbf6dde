package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

// stallsAfter is how long a node may take no byte of a transfer, or give none. One whose disk
// hangs is alive, and its connections are open.
const stallsAfter = time.Minute

var errStalled = errors.New("it made no progress")

// stall ends a transfer that stands still.
type stall struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	timer  *time.Timer
	after  time.Duration
}

func newStall(ctx context.Context, after time.Duration) *stall {
	ctx, cancel := context.WithCancelCause(ctx)
	return &stall{ctx, cancel, time.AfterFunc(after, func() { cancel(fmt.Errorf("%w for %s", errStalled, after)) }), after}
}

func (s *stall) end() {
	s.timer.Stop()
	s.cancel(nil)
}

// explain has an error say that the transfer stood still, where it did.
func (s *stall) explain(err error) error {
	if cause := context.Cause(s.ctx); err != nil && errors.Is(cause, errStalled) {
		return cause
	}
	return err
}

// sent is a body on its way to a node: it is read as the node takes it.
type sent struct {
	io.Reader
	stall *stall
}

// Read implements io.Reader.
func (b sent) Read(p []byte) (int, error) {
	b.stall.timer.Reset(b.stall.after)
	n, err := b.Reader.Read(p)
	if err != nil { // what comes now is the answer, which has its own time
		b.stall.timer.Stop()
	}
	return n, err
}

// received is a body that comes from a node.
type received struct {
	io.ReadCloser
	stall *stall
}

// Read implements io.Reader.
func (b received) Read(p []byte) (int, error) {
	b.stall.timer.Reset(b.stall.after)
	n, err := b.ReadCloser.Read(p)
	b.stall.timer.Stop() // who reads may take its time
	if err != nil && !errors.Is(err, io.EOF) {
		err = b.stall.explain(err)
	}
	return n, err
}

// Close implements io.Closer.
func (b received) Close() error {
	defer b.stall.end()
	return b.ReadCloser.Close()
}
