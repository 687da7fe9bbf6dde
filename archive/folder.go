package archive

import (
	"os"
	"sync/atomic"
)

// folder is an open folder that several goroutines use: files are opened and made
// from it by their last name alone, so that no link above them can be swapped in.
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

// release closes the folder after its last use.
func (f *sharedDir) release() error {
	if f.refs.Add(-1) > 0 {
		return nil
	}
	return f.root.Close()
}
