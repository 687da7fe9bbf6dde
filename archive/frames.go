package archive

import (
	"encoding/binary"
	"io"

	"github.com/klauspost/compress/zstd"
)

// skippableMagic starts a zstd frame that decoders ignore (RFC 8878, section 3.1.2).
const skippableMagic = 0x184d2a50

// frameWriter compresses a tar stream, and keeps it within the default of Limits.Ratio. Files of zeros would exceed
// that ratio, and readers would reject the archive as a decompression bomb.
//
// It starts a new zstd frame after every ratioThreshold bytes. If the archive is too small by then, it first adds
// padding. The size of the archive is known only between frames, because the encoder writes concurrently.
type frameWriter struct {
	out     countingWriter
	zstd    *zstd.Encoder
	written int64 // uncompressed bytes
}

func newFrameWriter(w io.Writer, opts ...zstd.EOption) (f *frameWriter, err error) {
	f = &frameWriter{out: countingWriter{w: w}}
	f.zstd, err = zstd.NewWriter(&f.out, append(opts, zstd.WithEncoderLevel(zstd.SpeedFastest))...)
	return f, err
}

func (f *frameWriter) Write(p []byte) (total int, err error) {
	for total < len(p) {
		used := f.written % ratioThreshold
		if used == 0 && f.written > 0 {
			if err := f.nextFrame(); err != nil {
				return total, err
			}
		}
		size := int(min(int64(len(p)-total), ratioThreshold-used))
		n, err := f.zstd.Write(p[total : total+size])
		total += n
		f.written += int64(n)
		if err != nil {
			return total, err
		}
	}
	return total, nil
}

// nextFrame ends the current frame, and pads the archive so that even a frame of zeros can follow.
func (f *frameWriter) nextFrame() error {
	if err := f.zstd.Close(); err != nil {
		return err
	}
	if err := writePadding(&f.out, (f.written+ratioThreshold)/defaultRatio-f.out.n); err != nil {
		return err
	}
	f.zstd.Reset(&f.out)
	return nil
}

// writePadding writes a skippable frame with size bytes of content, if size is positive.
func writePadding(w io.Writer, size int64) error {
	if size <= 0 {
		return nil
	}

	padding := make([]byte, 8+size)
	binary.LittleEndian.PutUint32(padding, skippableMagic)
	binary.LittleEndian.PutUint32(padding[4:], uint32(size))
	_, err := w.Write(padding)
	return err
}

func (f *frameWriter) Close() error { return f.zstd.Close() }

type countingWriter struct {
	w io.Writer
	n int64
}

func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.w.Write(p)
	c.n += int64(n)
	return n, err
}
