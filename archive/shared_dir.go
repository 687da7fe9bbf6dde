package archive

import (
	"os"
	"sync/atomic"
)

// sharedDir is a reference-counted open directory that several goroutines use. Files are opened and created relative
// to it by base name, so that an attacker cannot swap a parent directory for a symbolic link.
type sharedDir struct {
	root *os.Root
	refs atomic.Int32
}

func newSharedDir(root *os.Root) *sharedDir {
	f := &sharedDir{root: root}
	f.refs.Store(1)
	return f
}

func (f *sharedDir) acquire() *sharedDir {
	f.refs.Add(1)
	return f
}

// release drops a reference, and closes the directory after the last one.
func (f *sharedDir) release() error {
	if f.refs.Add(-1) > 0 {
		return nil
	}
	return f.root.Close()
}
