package blob

import (
	"os"

	"golang.org/x/sys/unix"
)

// behindBy is how many bytes are handed to the disk at a time.
const writeBehindBytes = 4 << 20

// writeBehind writes a new file, and has the disk begin with it meanwhile: see sync_file_range(2).
// Else all of it is left to the fsync at the end, which a job waits for.
type writeBehind struct {
	file               *os.File
	written, submitted int64
}

// Write implements io.Writer.
func (w *writeBehind) Write(p []byte) (int, error) {
	n, err := w.file.Write(p)
	if w.written += int64(n); w.written-w.submitted >= writeBehindBytes {
		// A hint: what the disk does not take, the fsync tells.
		_ = unix.SyncFileRange(int(w.file.Fd()), w.submitted, w.written-w.submitted, unix.SYNC_FILE_RANGE_WRITE)
		w.submitted = w.written
	}
	return n, err
}
