package channel

// This file tells the node at once that there is a request. The node also polls, so a lost wakeup only causes a delay.

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/codepr/narwhal/internal/lib/backoff"
)

// The FIFOs of the two queues, in the input directory. A read-only mount does not prevent writing to a FIFO.
const (
	RequestWakeup    = "wakeup-requests"
	CredentialWakeup = "wakeup-credentials"
)

// minWakeupInterval limits the work that a job can cause by writing to a FIFO.
const minWakeupInterval = time.Millisecond

// Wakeup is the node's end of a FIFO.
type Wakeup struct {
	fifo *os.File // nil if the node only polls
	last time.Time
}

// OpenWakeup creates or opens a FIFO in the input directory. If that fails, Wait only sleeps. The caller must call Close.
func OpenWakeup(dir, name string) *Wakeup {
	fifo, _ := openFIFO(filepath.Join(dir, name))
	return &Wakeup{fifo: fifo}
}

// openFIFO opens a FIFO that any user can write, and creates it if necessary.
func openFIFO(path string) (*os.File, error) {
	if err := syscall.Mkfifo(path, 0o600); err != nil && !errors.Is(err, fs.ErrExist) {
		return nil, err
	}

	// Without a writer of its own, a read would return at once.
	fifo, err := os.OpenFile(path, os.O_RDWR|syscall.O_NOFOLLOW|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}

	info, err := fifo.Stat()
	if err == nil && info.Mode().Type() != fs.ModeNamedPipe { // a job of the process executor can replace it
		err = errors.New("not a FIFO")
	}
	if err == nil {
		err = fifo.Chmod(0o622)
	}
	if err != nil {
		return nil, errors.Join(err, fifo.Close())
	}
	return fifo, nil
}

// Wait returns when the supervisor has sent a request since the last call, or after timeout. It may also return for no
// reason. It returns false if ctx is done.
func (w *Wakeup) Wait(ctx context.Context, timeout time.Duration) bool {
	if w.fifo == nil || w.fifo.SetReadDeadline(time.Now().Add(timeout)) != nil {
		return backoff.Sleep(ctx, timeout)
	}
	defer context.AfterFunc(ctx, func() { _ = w.fifo.SetReadDeadline(time.Now()) })() // it fails only after Close

	var discarded [512]byte
	_, _ = w.fifo.Read(discarded[:]) // the caller looks for a request in any case

	backoff.Sleep(ctx, minWakeupInterval-time.Since(w.last))
	w.last = time.Now()
	return ctx.Err() == nil
}

// Close closes the FIFO.
func (w *Wakeup) Close() {
	if w.fifo != nil {
		_ = w.fifo.Close() // nothing is written
	}
}

// wakeNode never blocks. It does nothing if the node is down or of an earlier release.
func wakeNode(dir, name string) {
	fifo, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer fifo.Close()

	if fifo.SetWriteDeadline(time.Now().Add(responsePollInterval)) == nil {
		_, _ = fifo.Write([]byte{0}) // if the FIFO is full, the node has a wakeup already
	}
}
