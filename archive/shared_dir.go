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
	d := &sharedDir{root: root}
	d.refs.Store(1)
	return d
}

func (d *sharedDir) acquire() *sharedDir {
	d.refs.Add(1)
	return d
}

// release drops a reference, and closes the directory after the last one.
func (d *sharedDir) release() error {
	if d.refs.Add(-1) > 0 {
		return nil
	}
	return d.root.Close()
}
