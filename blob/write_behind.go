package blob

import (
	"os"

	"github.com/codepr/narwhal/internal/lib/atomicfile"
)

// writeBehindBytes is the number of bytes submitted for writeback at a time.
const writeBehindBytes = 4 << 20

// writeBehind writes a new file and starts writeback as it goes; see sync_file_range(2). Otherwise the final fsync,
// which a job waits for, would have to write everything.
type writeBehind struct {
	file               *os.File
	written, submitted int64
}

// Write implements io.Writer.
func (w *writeBehind) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if w.written += int64(n); w.written-w.submitted >= writeBehindBytes {
		atomicfile.StartWriteback(w.file, w.submitted, w.written-w.submitted)
		w.submitted = w.written
	}
	return n, err
}
