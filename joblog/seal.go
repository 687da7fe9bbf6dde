package joblog

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/klauspost/compress/zstd"
)

// window is the zstd window size in bytes. It bounds the memory used for sealing and for reading.
const window = 1 << 20

// Sealer compresses finished logs, one at a time.
type Sealer struct{ enc *zstd.Encoder }

// NewSealer returns a Sealer. It permanently holds a few MiB of memory.
func NewSealer() (*Sealer, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(window), zstd.WithLowerEncoderMem(true))
	if err != nil {
		return nil, fmt.Errorf("seal log: %w", err)
	}
	return &Sealer{enc}, nil
}

// Seal writes the log at path to w as a zstd frame with a checksum, and returns the uncompressed size.
func (s *Sealer) Seal(w io.Writer, path string) (bytes int64, err error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, fmt.Errorf("seal log: %w", err)
	}
	defer func() { _ = file.Close() }()
	s.enc.Reset(w)
	bytes, err = io.Copy(s.enc, file)
	if err = errors.Join(err, s.enc.Close()); err != nil {
		return 0, fmt.Errorf("seal log: %w", err)
	}
	return bytes, nil
}

// OpenSealed is like Open for a sealed log. Offsets refer to the uncompressed log, so everything before offset must
// be decompressed.
func OpenSealed(path string, offset int64) (*Reader, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("open sealed log: %w", err)
	}
	dec, err := zstd.NewReader(file, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8*window), zstd.WithDecoderLowmem(true))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open sealed log: %w", err), file.Close())
	}
	return newReader(sealedReader{dec, file}, offset, func(start int64) error {
		if _, err := io.CopyN(io.Discard, dec, start); err != nil && !errors.Is(err, io.EOF) {
			return err
		}
		return nil
	})
}

type sealedReader struct {
	*zstd.Decoder
	file *os.File
}

func (s sealedReader) Close() error {
	s.Decoder.Close()
	return s.file.Close()
}
