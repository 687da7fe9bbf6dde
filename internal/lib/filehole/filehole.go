// Package filehole finds and fills the holes that a power loss leaves in a file that was not synced. They read as zeros.
package filehole

import (
	"bytes"
	"errors"
	"io"
	"os"
)

// First returns the offset of the first zero in a file, or where the search ended: at limit, at the file's end, or at an
// error.
func First(path string, limit int64) (at int64, err error) {
	file, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer func() { _ = file.Close() }() // opened read-only

	buffer := make([]byte, min(limit, 64<<10))
	for at < limit {
		n, err := file.Read(buffer[:min(limit-at, int64(len(buffer)))])
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return at, err
		}

		if i := bytes.IndexByte(buffer[:n], 0); i >= 0 {
			return at + int64(i), nil
		}
		at += int64(n)
	}
	return at, nil
}

// Fill replaces each zero in stored with the byte that other has at that position.
func Fill(stored, other []byte) {
	for i := range min(len(stored), len(other)) {
		if stored[i] == 0 {
			stored[i] = other[i]
		}
	}
}
