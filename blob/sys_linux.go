package blob

import (
	"os"

	"golang.org/x/sys/unix"
)

// startWriteback asks the kernel to write a range of f to disk. It is only a hint; the fsync reports any write error.
func startWriteback(f *os.File, offset, size int64) {
	_ = unix.SyncFileRange(int(f.Fd()), offset, size, unix.SYNC_FILE_RANGE_WRITE)
}
