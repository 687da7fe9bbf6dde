package remoteexec

import (
	"bufio"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"sync"
)

// A frame has one byte for its kind, a four-byte big-endian length, and the payload. Each protocol defines its own kinds.

// maxPayload is the maximum payload size in bytes. One frame must hold a step's commands and environment.
const maxPayload = 8 << 20

// Encoder writes frames. It is safe for concurrent use.
type Encoder struct {
	mu  sync.Mutex
	out io.Writer
	buf []byte
}

// NewEncoder returns an Encoder that writes to out.
func NewEncoder(out io.Writer) *Encoder { return &Encoder{out: out} }

// Send writes one frame.
func (e *Encoder) Send(kind byte, payload []byte) error {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.buf = append(e.buf[:0], kind)
	e.buf = binary.BigEndian.AppendUint32(e.buf, uint32(len(payload)))
	e.buf = append(e.buf, payload...)
	_, err := e.out.Write(e.buf)
	return err
}

// SendJSON writes one frame whose payload is v as JSON.
func (e *Encoder) SendJSON(kind byte, v any) error {
	payload, err := json.Marshal(v)
	if err != nil {
		return err
	}
	if len(payload) > maxPayload {
		return fmt.Errorf("frame of %d bytes exceeds the limit of %d", len(payload), maxPayload)
	}
	return e.Send(kind, payload)
}

// Writer returns a writer that sends each write as one frame of the given kind.
func (e *Encoder) Writer(kind byte) io.Writer { return writer{e, kind} }

type writer struct {
	enc  *Encoder
	kind byte
}

func (w writer) Write(p []byte) (int, error) {
	if err := w.enc.Send(w.kind, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Decoder reads the frames that an Encoder writes.
type Decoder struct {
	in  *bufio.Reader
	buf []byte
}

// NewDecoder returns a Decoder that reads from in.
func NewDecoder(in *bufio.Reader) *Decoder { return &Decoder{in: in} }

// Next returns the next frame. The payload is valid until the next call.
func (d *Decoder) Next() (kind byte, payload []byte, err error) {
	var head [5]byte
	if _, err := io.ReadFull(d.in, head[:]); err != nil {
		return 0, nil, err
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > maxPayload {
		return 0, nil, fmt.Errorf("frame of %d bytes is too large", n)
	}
	if uint32(cap(d.buf)) < n {
		d.buf = make([]byte, n)
	}
	d.buf = d.buf[:n]
	_, err = io.ReadFull(d.in, d.buf)
	return head[0], d.buf, err
}
