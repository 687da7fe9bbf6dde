package replica

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// zstdMagic starts every zstd frame (RFC 8878, 3.1.1). No uncompressed snapshot starts with it.
var zstdMagic = []byte{0x28, 0xb5, 0x2f, 0xfd}

// Snapshot captures the current state and returns a function that writes it, for the Raft directory or for a node
// that is far behind. The snapshot is compressed to about a seventh of its size, because it competes with the Raft
// log for the disk.
func (r *Replica) Snapshot() func(io.Writer) error {
	s := r.State()
	return func(w io.Writer) error {
		if s.Version() < stateversion.Replacement {
			_, err := s.WriteTo(throttle(w, r.State))
			return err
		}
		// Compress in this goroutine, so that the throttle covers compression too.
		compressed, err := zstd.NewWriter(w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1))
		if err != nil {
			return fmt.Errorf("compress snapshot: %w", err)
		}
		_, err = s.WriteTo(throttle(compressed, r.State))
		return errors.Join(err, compressed.Close())
	}
}

// Restore replaces the state with that of a snapshot, compressed or not.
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
			return fmt.Errorf("decompress snapshot: %w", err)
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
