package tunnel

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/fxamacker/cbor/v2"

	"github.com/codepr/narwhal/link"
)

// streamTimeout ends a stream whose other end has vanished. Heartbeats are much more frequent.
const streamTimeout = time.Minute

// maxUp limits a worker's message, in bytes. It fits one report, or a hello. A message can take a few hundred times its
// size in memory, so large ones are also decoded one at a time.
const (
	maxUp   = 512 << 10
	largeUp = 16 << 10
)

var decodingLarge sync.Mutex

var modes = sync.OnceValues(func() (cbor.EncMode, cbor.DecMode) {
	enc, encErr := cbor.EncOptions{Time: cbor.TimeRFC3339Nano}.EncMode()
	dec, decErr := cbor.DecOptions{}.DecMode()
	if err := errors.Join(encErr, decErr); err != nil {
		panic(err) // the options are constants
	}
	return enc, dec
})

// Stream is one end of the stream between a worker and the leader. Each message is CBOR, after four bytes with its size.
// Any number of goroutines may send while one receives.
type Stream[Out, In Up | Down] struct {
	conn    net.Conn
	limit   int64 // of a received message
	sending sync.Mutex
}

// LeaderEnd returns the leader's end of the stream on an upgraded connection.
func LeaderEnd(conn net.Conn) *Stream[Down, Up] { return &Stream[Down, Up]{conn: conn, limit: maxUp} }

// WorkerEnd returns the worker's end.
func WorkerEnd(conn net.Conn) *Stream[Up, Down] {
	return &Stream[Up, Down]{conn: conn, limit: link.MaxMessage}
}

// Send sends a message.
func (s *Stream[Out, In]) Send(message *Out) error {
	enc, _ := modes()
	frame := bytes.NewBuffer(make([]byte, 4, 256))
	if err := enc.NewEncoder(frame).Encode(message); err != nil {
		return fmt.Errorf("encode message: %w", err)
	}
	binary.BigEndian.PutUint32(frame.Bytes(), uint32(frame.Len()-4))
	s.sending.Lock()
	defer s.sending.Unlock()
	_ = s.conn.SetWriteDeadline(time.Now().Add(streamTimeout))
	_, err := s.conn.Write(frame.Bytes())
	return err
}

// Recv returns the next message, or io.EOF if the other end has closed the stream.
func (s *Stream[Out, In]) Recv() (*In, error) {
	_ = s.conn.SetReadDeadline(time.Now().Add(streamTimeout))
	var header [4]byte
	if _, err := io.ReadFull(s.conn, header[:]); err != nil {
		return nil, err
	}
	size := int64(binary.BigEndian.Uint32(header[:]))
	if size > s.limit {
		return nil, fmt.Errorf("receive message: %d bytes exceed the limit of %d", size, s.limit)
	}
	data, err := io.ReadAll(io.LimitReader(s.conn, size)) // it allocates only for the bytes that arrive
	if err != nil {
		return nil, err
	}
	if size > largeUp {
		decodingLarge.Lock()
		defer decodingLarge.Unlock()
	}
	_, dec := modes()
	message := new(In)
	if err := dec.Unmarshal(data, message); err != nil {
		return nil, fmt.Errorf("decode message: %w", err)
	}
	return message, nil
}

// Close breaks the stream. It may be called more than once.
func (s *Stream[Out, In]) Close() { _ = s.conn.Close() }
