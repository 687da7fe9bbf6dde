package checkout

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/atomicfile"
)

// ownerFile holds the ID of the repository whose pushes are in a mirror. A mirror of an older release has none.
const ownerFile = "narwhal-owner"

// assignTo records that a mirror of pushed bundles belongs to a repository, and empties it if it belonged to another. The
// mirror is found by the repository's name, which can be reused, and a job can read all of its objects.
func (m *mirror) assignTo(ctx context.Context, repo fsm.RepoID) error {
	path, want := filepath.Join(m.dir, ownerFile), fmt.Sprintln(uint64(repo))
	if owner, err := os.ReadFile(path); err == nil && string(owner) == want {
		return nil
	}
	if err := m.lock(ctx); err != nil {
		return err
	}
	defer m.unlock()
	owner, err := os.ReadFile(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		err = m.initialize()
	case err == nil && string(owner) != want:
		err = m.create()
		m.invalidateRefs()
	}
	if err == nil {
		err = atomicfile.Write(path, []byte(want))
	}
	if err != nil {
		return fmt.Errorf("record the owner of the mirror of %s: %w", m.Repo, err)
	}
	return nil
}
