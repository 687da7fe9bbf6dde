package goprog

import (
	"io"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

const (
	pipeSize = 256 << 10
	// fillTime is less than the go command needs to write pipeSize bytes.
	fillTime = 100 * time.Microsecond
)

// input reads from the go command, which writes a body in pieces of 4 KiB. A reader that blocks on the empty pipe is woken
// for each of them, which costs both processes more than the copying. So input lets the pipe fill during a large body.
type input struct {
	from     io.Reader
	isLarge  bool  // from is a pipe that holds pipeSize bytes
	expected int64 // the bytes that the go command is about to write, or fewer
	drained  bool  // the last read has emptied the pipe
}

func newInput(from io.Reader) *input {
	in := &input{from: from}
	if f, ok := from.(*os.File); ok {
		_, err := unix.FcntlInt(f.Fd(), unix.F_SETPIPE_SZ, pipeSize)
		in.isLarge = err == nil
	}
	return in
}

func (in *input) Read(p []byte) (int, error) {
	if in.isLarge && in.drained && in.expected > chunkSize {
		duration := unix.NsecToTimespec(fillTime.Nanoseconds())
		_ = unix.Nanosleep(&duration, nil) // time.Sleep would take a millisecond; after a signal, the read is only smaller
	}

	n, err := in.from.Read(p)
	in.expected -= int64(n)
	in.drained = n < len(p)
	return n, err
}
