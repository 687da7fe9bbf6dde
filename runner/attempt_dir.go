package runner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/fsm"
)

// dir returns the attempt's directory. The name includes the epoch, because a restored cluster reuses build numbers,
// and an attempt from before the restore may still be stored or running here.
func (r *Runner) dir(ref fsm.AttemptRef) string {
	name := fmt.Sprintf("%s-%d", ref.Job, ref.N)
	if ref.Token.Epoch > 1 {
		name += fmt.Sprintf(".%d", ref.Token.Epoch)
	}
	return filepath.Join(r.cfg.Dir, "attempts", name)
}

// migrateDir renames an attempt directory created by an older release, which did not put the epoch in the name.
// Containers that have the directory mounted are not affected.
func (r *Runner) migrateDir(ref fsm.AttemptRef) error {
	name := r.dir(ref)
	if _, err := os.Lstat(name); ref.Token.Epoch <= 1 || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	err := os.Rename(r.dir(fsm.AttemptRef{Job: ref.Job, N: ref.N}), name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("rename the directory of attempt %s: %w", ref, err)
	}
	return nil
}
