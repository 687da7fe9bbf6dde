package archive

import (
	"archive/tar"
	"errors"
	"io"

	"github.com/klauspost/compress/zstd"
)

// Write writes an archive with the entries that fill adds. The reader of an entry must have exactly its size. An entry
// that readers would reject is an error. After any error, the caller must discard the output.
func Write(w io.Writer, limits Limits, fill func(add func(Entry, io.Reader) error) error) error {
	if err := writeEntries(w, limits, fill); err != nil {
		return err
	}

	_, err := io.WriteString(w, endFrame)
	return err
}

// writeEntries is like Write, but omits endFrame.
func writeEntries(w io.Writer, limits Limits, fill func(add func(Entry, io.Reader) error) error) error {
	z, err := newFrameWriter(w, zstd.WithEncoderConcurrency(2)) // compresses while the caller reads
	if err != nil {
		return err
	}
	tw, used, buffer := tar.NewWriter(z), newUsage(limits), make([]byte, 32<<10)
	err = fill(func(e Entry, content io.Reader) error {
		h := e.header()
		if _, err := entryOf(h); err != nil {
			return err
		}
		if err := used.add(e); err != nil {
			return err
		}
		if err := tw.WriteHeader(h); err != nil {
			return err
		}
		_, err := io.CopyBuffer(tw, content, buffer)
		return err
	})
	if err != nil {
		_ = z.Close() // waits until the encoder no longer writes to w
		return err
	}
	return errors.Join(tw.Flush(), z.Close())
}
