package supervise

import (
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/codepr/narwhal/internal/script"
)

const (
	pipeSize = 256 << 10
	// flushAfter is how long a step may pause in the middle of a line before that part is shown.
	flushAfter = 100 * time.Millisecond
	// lastWords is how long what the steps have left running may hold the output once the job is
	// over, such as the tee of `exec > >(tee log)`, for which no shell waits.
	defaultOutputGrace = 200 * time.Millisecond
	// drainFor is how long what has been killed is given to let go of the output.
	drainTimeout = 300 * time.Millisecond
)

// buffers are kept between jobs: a short job should not cost a large one.
var buffers = sync.Pool{New: func() any { b := make([]byte, pipeSize); return &b }}

// sink takes what a step prints: its stream of the log, or the way there from
// another container.
type sink interface {
	Write(p []byte)
	Pending() bool       // a line has not ended
	Flush()              // as if it had
	FlushPartial()       // show the unfinished line, but do not end it
	Command(text string) // echo the command that starts now
	Close()
}

// output is the pipe into which a step prints, stdout and stderr alike so that
// their order is kept. Its read end is never left to wait: a log that is full is
// drained all the same.
type output struct {
	sink   sink
	read   *os.File
	write  *os.File // nil once the step has ended
	null   *os.File
	buffer *[]byte
	// scanner removes the script's markers from the output. It is nil unless a script is running.
	scanner *script.Scanner
}

func openOutput(to sink) (*output, error) {
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, fmt.Errorf("open output: %w", err)
	}
	read, write, err := os.Pipe()
	if err != nil {
		_ = null.Close()
		return nil, fmt.Errorf("open output: %w", err)
	}
	// A larger pipe saves switches; where a user has too many, the usual one does.
	_, _ = unix.FcntlInt(write.Fd(), unix.F_SETPIPE_SZ, pipeSize)
	return &output{sink: to, read: read, write: write, null: null, buffer: buffers.Get().(*[]byte)}, nil
}

// files are a step's stdin, stdout and stderr. Fd makes the write end block, as
// programs expect; the read end is another matter and stays as it is.
func (o *output) files() []uintptr {
	return []uintptr{o.null.Fd(), o.write.Fd(), o.write.Fd()}
}

// forward passes the first n bytes of the buffer to the sink.
func (o *output) forward(n int) {
	if o.scanner != nil {
		o.scanner.Write((*o.buffer)[:n])
		return
	}
	o.sink.Write((*o.buffer)[:n])
}

// interrupt makes copy look at whether it is to return.
func (o *output) interrupt() { _ = o.read.SetReadDeadline(time.Unix(1, 0)) }

// copy hands output on until nobody holds the pipe any more, or quiet is closed
// and interrupt called.
func (o *output) copy(done <-chan struct{}) {
	timed := false
	for {
		n, err := o.read.Read(*o.buffer)
		if n > 0 {
			o.forward(n)
		}
		switch pending := o.sink.Pending(); {
		case errors.Is(err, os.ErrDeadlineExceeded):
			select {
			case <-done: // an interrupt, not a pause
			default:
				o.sink.FlushPartial()
			}
			timed = false
			_ = o.read.SetReadDeadline(time.Time{})
		case err != nil:
			return
		case pending:
			timed = true
			_ = o.read.SetReadDeadline(time.Now().Add(flushAfter))
		case timed:
			timed = false
			_ = o.read.SetReadDeadline(time.Time{})
		}
		// After the deadline was set: an interrupt that it overwrote is seen here.
		select {
		case <-done:
			return
		default:
		}
	}
}

// settle takes what a process that has exited left in the pipe. What others go on
// to print comes later: no more than the pipe holds is taken. It reports whether
// nobody holds the pipe any more.
func (o *output) readBuffered() (eof bool) {
	conn, err := o.read.SyscallConn()
	if err != nil {
		return true
	}
	_ = conn.Control(func(fd uintptr) {
		for total := 0; total < pipeSize; {
			n, err := syscall.Read(int(fd), *o.buffer)
			if n <= 0 && !errors.Is(err, syscall.EINTR) {
				eof = err == nil
				return
			}
			if n > 0 {
				o.forward(n)
				total += n
			}
		}
	})
	if o.scanner != nil {
		o.scanner.Close()
	}
	o.sink.Flush()
	_ = o.read.SetReadDeadline(time.Time{})
	return eof
}

// finish gives the pipe up on behalf of the step, which has ended. It reports
// whether nobody else holds it: then it is closed.
func (o *output) finish() bool {
	_ = o.write.Close()
	o.write = nil
	if !o.readBuffered() {
		return false
	}
	o.close()
	return true
}

// drain takes what is left until a time. It reports whether nobody holds the
// output any more.
func (o *output) drain(until time.Time) bool {
	_ = o.read.SetReadDeadline(until)
	for {
		n, err := o.read.Read(*o.buffer)
		if n > 0 {
			o.forward(n)
		}
		if err != nil {
			return errors.Is(err, io.EOF)
		}
	}
}

func (o *output) close() {
	if o.write != nil {
		_ = o.write.Close()
	}
	_ = o.read.Close()
	_ = o.null.Close()
	o.sink.Close()
	buffers.Put(o.buffer)
	o.buffer = nil
}
