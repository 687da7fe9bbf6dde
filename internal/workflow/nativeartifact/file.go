package nativeartifact

import (
	"io/fs"
	"os"
	"strings"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// smallFileSize is the size up to which files are read or written in parallel.
const smallFileSize = 256 << 10

// isPlainName reports whether the actions accept a path in an artifact, and do not change it.
func isPlainName(path string) bool {
	return utf8.ValidString(path) && !strings.ContainsAny(path, "\":<>|*?\r\n\\") && !strings.Contains(path+"/", "../")
}

// openRegular opens a regular file, and follows symbolic links as the actions do. It refuses those into /proc, because
// /proc/self is the supervisor here, whose memory and descriptors the job must not reach.
func openRegular(path string, flags int) (*os.File, fs.FileInfo, error) {
	how := unix.OpenHow{Flags: uint64(flags | unix.O_CLOEXEC | unix.O_NONBLOCK), Resolve: unix.RESOLVE_NO_MAGICLINKS}
	if flags&os.O_CREATE != 0 {
		how.Mode = 0o666
	}
	fd, err := unix.Openat2(unix.AT_FDCWD, path, &how)
	if err != nil {
		return nil, nil, &fs.PathError{Op: "open", Path: path, Err: err}
	}
	f := os.NewFile(uintptr(fd), path)

	var system unix.Statfs_t
	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() || unix.Fstatfs(fd, &system) != nil || system.Type == unix.PROC_SUPER_MAGIC {
		_ = f.Close() // nothing was written
		return nil, nil, errNeedsAction
	}
	return f, info, nil
}
