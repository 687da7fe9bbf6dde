package supervise

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Frame kinds of the protocol between the supervisor and a step container. A frame has one byte for the kind, a
// four-byte big-endian length, and the payload. The first three kinds go to the step container, and the others come
// from it.
const (
	frameRun   = 'r' // a stepRequest
	frameStop  = 's' // the grace period as a time.Duration; 0 kills the step at once
	frameClose = 'l' // no more requests follow

	frameOutput  = 'o' // the step's output
	frameFlush   = 'f' // end the current line
	framePartial = 'h' // show the unfinished line
	frameCommand = 'c' // the text of the command that starts now
	frameLog     = 'n' // a message from narwhal for the job log
	framePid     = 'p' // the PID of the running command
	frameResult  = 'e' // a stepResponse
)

// maxFrame is the maximum payload size in bytes. One frame must hold a step's commands and environment.
const maxFrame = 8 << 20

// stepRequest asks a step container to run a step once.
type stepRequest struct {
	Task    Task     `json:"task"` // Steps is empty
	Step    Step     `json:"step"`
	Index   int      `json:"index"`
	Secrets []string `json:"secrets,omitempty"` // KEY=VALUE
}

// stepResponse is the result of a stepRequest.
type stepResponse struct {
	Status    fsm.Status    `json:"status"`
	Cause     fsm.Cause     `json:"cause,omitempty"`
	Exit      int           `json:"exit"`
	Message   string        `json:"message,omitempty"`
	Command   string        `json:"command,omitempty"`
	CPU       time.Duration `json:"cpu"`
	Peak      int64         `json:"peak"`
	Container int64         `json:"container"` // the container's peak memory use in bytes
}

// frameEncoder writes frames. It is safe for concurrent use.
type frameEncoder struct {
	mu  sync.Mutex
	out io.Writer
	buf []byte
}

func (e *frameEncoder) send(kind byte, payload []byte) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.buf = append(e.buf[:0], kind)
	e.buf = binary.BigEndian.AppendUint32(e.buf, uint32(len(payload)))
	e.buf = append(e.buf, payload...)
	_, err := e.out.Write(e.buf)
	return err
}

func (e *frameEncoder) sendJSON(kind byte, v any) error {
	payload, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if len(payload) > maxFrame {
		return fmt.Errorf("frame of %d bytes exceeds the limit of %d", len(payload), maxFrame)
	}
	return e.send(kind, payload)
}

// frameDecoder reads the frames that a frameEncoder writes.
type frameDecoder struct {
	in  *bufio.Reader
	buf []byte
}

// next returns the next frame. The payload is valid until the next call.
func (d *frameDecoder) next() (kind byte, payload []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(d.in, head[:]); err != nil {
		return 0, nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > maxFrame {
		return 0, nil, fmt.Errorf("frame of %d bytes is too large", n)
	}
	if uint32(cap(d.buf)) < n {
		d.buf = make([]byte, n)
	}
	d.buf = d.buf[:n]
	_, err = io.ReadFull(d.in, d.buf)
	return head[0], d.buf, err
}

// frameSink is a sink that sends a step's output as frames.
type frameSink struct {
	enc     *frameEncoder
	midLine bool // the last byte was not a line feed
}

func (s *frameSink) Write(p []byte) {
	if len(p) > 0 {
		s.midLine = p[len(p)-1] != '\n'
		_ = s.enc.send(frameOutput, p) // on error, the reader is gone
	}
}

func (s *frameSink) Pending() bool { return s.midLine }

func (s *frameSink) Flush() {
	if s.midLine {
		s.midLine = false
		_ = s.enc.send(frameFlush, nil)
	}
}

func (s *frameSink) FlushPartial() {
	if s.midLine {
		_ = s.enc.send(framePartial, nil)
	}
}

func (s *frameSink) Command(text string) {
	s.midLine = false
	_ = s.enc.send(frameCommand, []byte(text))
}

func (s *frameSink) Close() {}
