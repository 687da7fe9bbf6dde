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
	sending sync.Mutex
}

// NewStream returns a stream on an upgraded connection.
func NewStream[Out, In Up | Down](conn net.Conn) *Stream[Out, In] {
	return &Stream[Out, In]{conn: conn}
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
	if size > link.MaxMessage {
		return nil, fmt.Errorf("receive message: %d bytes exceed the limit of %d", size, link.MaxMessage)
	}
	data, err := io.ReadAll(io.LimitReader(s.conn, size)) // it allocates only for the bytes that arrive
	if err != nil {
		return nil, err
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
