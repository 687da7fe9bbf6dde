//go:build unix

package archive

import (
	"io/fs"
	"syscall"
)

// noFollow keeps open from following a link or blocking on a FIFO that has replaced a file.
const noFollow = syscall.O_NOFOLLOW | syscall.O_NONBLOCK

// fileID identifies a file on one host.
type fileID struct{ dev, ino uint64 }

// identify returns a file's ID and whether it has more than one hard link.
func identify(info fs.FileInfo) (fileID, bool) {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return fileID{}, false
	}
	return fileID{uint64(st.Dev), st.Ino}, st.Nlink > 1
}
