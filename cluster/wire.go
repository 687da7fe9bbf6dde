package cluster

import (
	"encoding/binary"
	"fmt"
	"io"

	"github.com/fxamacker/cbor/v2"
)

// Message size limits, in bytes. They bound the memory that a peer can make this node allocate.
const (
	maxMessage = 1 << 20
	maxRequest = 16 << 10 // join requests, which are unauthenticated
)

// writeMessage sends one length-prefixed CBOR message.
func writeMessage(w io.Writer, v any) error {
	body, err := cbor.Marshal(v)
	if err != nil {
		return fmt.Errorf("marshal message: %w", err)
	}
	if _, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(body))), body...)); err != nil {
		return fmt.Errorf("send message: %w", err)
	}
	return nil
}

func readMessage(r io.Reader, v any) error { return readBounded(r, v, maxMessage) }

func readBounded(r io.Reader, v any, limit uint32) error {
	var size [4]byte
	if _, err := io.ReadFull(r, size[:]); err != nil {
		return fmt.Errorf("read message: %w", err)
	}
	n := binary.BigEndian.Uint32(size[:])
	if n > limit {
		return fmt.Errorf("read message: %d bytes exceeds the size limit", n)
	}
	body := make([]byte, n)
	if _, err := io.ReadFull(r, body); err != nil {
		return fmt.Errorf("read message: %w", err)
	}
	if err := cbor.Unmarshal(body, v); err != nil {
		return fmt.Errorf("unmarshal message: %w", err)
	}
	return nil
}
