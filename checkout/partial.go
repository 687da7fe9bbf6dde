package checkout

import (
	"os"
	"path/filepath"
)

// A remote's history can have a defect that its newest commits do not have: an object that git rejects, or missing
// parents, if the remote is shallow. The mirror then lacks the affected branches and tags. Callers with a depth use the
// shallow store instead, so that their result does not depend on whether the node has a mirror.

// partialFile exists in a mirror if the last fetch of all branches and tags found such a defect.
const partialFile = "narwhal-partial"

// shallowRefRejected is in git's warning for a ref that a shallow remote cannot send whole. git still exits with 0.
const shallowRefRejected = "shallow roots are not allowed"

func (m *mirror) isPartial() bool {
	_, err := os.Lstat(filepath.Join(m.dir, partialFile))
	return err == nil
}

// setPartial creates or deletes partialFile. The caller holds the write lock.
func (m *mirror) setPartial(partial bool) error {
	path := filepath.Join(m.dir, partialFile)
	if partial {
		return os.WriteFile(path, nil, 0o644)
	}
	return os.RemoveAll(path)
}
