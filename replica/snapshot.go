package replica

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/fsm"
)

// packs is the state version from which every node that holds the log can read a packed
// snapshot.
const sinceCompressedSnapshots = 5

// frame is how zstd's begin (RFC 8878, 3.1.1); no plain one does.
var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

// Snapshot takes the state as it is now; the function it returns writes it for the log's
// folder and for nodes that are far behind. It is packed: the log waits for the disk, too,
// and a seventh of the bytes is less in its way.
func (r *Replica) Snapshot() func(io.Writer) error {
	s := r.State()
	return func(w io.Writer) error {
		if s.Version() < sinceCompressedSnapshots {
			_, err := s.WriteTo(throttle(w, r.State))
			return err
		}
		// One goroutine does it all, so that all of it gives way.
		compressed, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
		if err != nil {
			return fmt.Errorf("pack snapshot: %w", err)
		}
		_, err = s.WriteTo(throttle(compressed, r.State))
		return errors.Join(err, compressed.Close())
	}
}

// Restore replaces the state by a snapshot's, packed or plain.
func (r *Replica) Restore(from io.Reader) error {
	buffered := bufio.NewReader(from)
	first, err := buffered.Peek(len(zstdMagic))
	if err != nil {
		return fmt.Errorf("read snapshot: %w", err)
	}
	from = buffered
	if bytes.Equal(first, zstdMagic) {
		decoder, err := zstd.NewReader(buffered)
		if err != nil {
			return fmt.Errorf("unpack snapshot: %w", err)
		}
		defer decoder.Close()
		from = decoder
	}
	s, err := fsm.Restore(from)
	if err != nil {
		return err
	}
	r.publish(s)
	return nil
}
