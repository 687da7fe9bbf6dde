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

	"github.com/codepr/narwhal/internal/job/script"
)

const (
	pipeSize = 256 << 10
	// flushAfter is how long a step may pause in the middle of a line before that part is shown.
	flushAfter = 100 * time.Millisecond
	// defaultOutputGrace is how long background processes may keep writing output after the last step. An example is
	// the tee in `exec > >(tee log)`, which the shell does not wait for.
	defaultOutputGrace = 200 * time.Millisecond
	// drainTimeout is how long killed processes have to close the output pipe.
	drainTimeout = 300 * time.Millisecond
)

// buffers reuses read buffers across jobs, so that a short job does not allocate a large one.
var buffers = sync.Pool{New: func() any { b := make([]byte, pipeSize); return &b }}

// sink receives a step's output. It is the step's log stream or, in a step container, the connection to the
// supervisor.
type sink interface {
	Write(p []byte)
	Pending() bool       // reports whether a line is unfinished
	Flush()              // end the unfinished line
	FlushPartial()       // show the unfinished line, but do not end it
	Command(text string) // echo the command that starts now
	Close()
}

// output is the pipe that a step writes to. Stdout and stderr share it, which preserves their order. The pipe is
// always drained, even if the log is full, so the step never blocks on it.
type output struct {
	sink   sink
	read   *os.File
	write  *os.File // nil once the step has ended
	null   *os.File
	buffer *[]byte
	// scanner removes the script's markers from the output. It is nil unless a script is running.
	scanner *script.Scanner
	script  *os.File // of a workflow's shell, or nil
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
	// A larger pipe saves context switches. If the user's pipe quota is used up, the default size works too.
	_, _ = unix.FcntlInt(write.Fd(), unix.F_SETPIPE_SZ, pipeSize)
	return &output{sink: to, read: read, write: write, null: null, buffer: buffers.Get().(*[]byte)}, nil
}

// files returns a step's stdin, stdout and stderr. Fd puts the write end into blocking mode, which programs expect.
// The read end stays non-blocking.
func (o *output) files() []uintptr {
	files := []uintptr{o.null.Fd(), o.write.Fd(), o.write.Fd()}
	if o.script != nil {
		return withScript(files, o.script)
	}
	return files
}

// forward passes the first n bytes of the buffer to the sink.
func (o *output) forward(n int) {
	if o.scanner != nil {
		o.scanner.Write((*o.buffer)[:n])
		return
	}
	o.sink.Write((*o.buffer)[:n])
}

// interrupt wakes up copy, so that it checks its done channel.
func (o *output) interrupt() { _ = o.read.SetReadDeadline(time.Unix(1, 0)) }

// copy forwards output until all writers have closed the pipe, or until done is closed and interrupt is called.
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
		// Check after setting the deadline, which may have overwritten an interrupt.
		select {
		case <-done:
			return
		default:
		}
	}
}

// readBuffered forwards the output that an exited process left in the pipe. It reads at most one pipe's capacity,
// because background processes may keep writing. It reports whether all writers have closed the pipe.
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

// finish closes the write end after the step has ended. If no background process holds the pipe, it closes the
// output and returns true.
func (o *output) finish() bool {
	_ = o.write.Close()
	o.write = nil
	if !o.readBuffered() {
		return false
	}
	o.close()
	return true
}

// drain forwards output until the deadline. It reports whether all writers have closed the pipe.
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
