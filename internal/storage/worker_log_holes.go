package storage

// A worker's log is not synced until it ends. After a power loss of the node it can have holes, which read as zeros. The
// node then asks for the log again from the first zero on, and takes from it only the bytes that were zero.

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/codepr/narwhal/internal/lib/filehole"
)

// holeRange is the part of a log that may have holes. It is empty if there are none.
type holeRange struct{ from, to int64 }

func (h holeRange) isEmpty() bool { return h.from >= h.to }

// findHoles returns the range from the first zero to the given size. It starts earlier if the file cannot be read.
func findHoles(path string, size int64) holeRange {
	from, _ := filehole.First(path, size) // fill reports the error
	return holeRange{from, size}
}

// fill replaces the zeros at the start of h with data that belongs at offset, and removes that part from h.
func (h *holeRange) fill(path string, offset int64, data []byte) error {
	end := min(h.to, offset+int64(len(data)))
	if offset < 0 || offset > h.from || end <= h.from {
		return nil
	}

	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err == nil {
		err = errors.Join(replaceZeros(f, h.from, data[h.from-offset:end-offset]), f.Close())
	}
	if err != nil {
		return fmt.Errorf("repair a worker's log: %w", err)
	}

	h.from = end
	return nil
}

func replaceZeros(f *os.File, offset int64, data []byte) error {
	stored := make([]byte, len(data))
	if _, err := io.ReadFull(io.NewSectionReader(f, offset, int64(len(data))), stored); err != nil {
		return err
	}

	filehole.Fill(stored, data)
	_, err := f.WriteAt(stored, offset)
	return err
}
