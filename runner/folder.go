package runner

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/fsm"
)

// dir is the attempt's folder. A cluster that was restored gives its numbers out again: what
// it has forgotten may lie here still, and run.
func (r *Runner) dir(ref fsm.AttemptRef) string {
	name := fmt.Sprintf("%s-%d", ref.Job, ref.N)
	if ref.Token.Epoch > 1 {
		name += fmt.Sprintf(".%d", ref.Token.Epoch)
	}
	return filepath.Join(r.cfg.Dir, "attempts", name)
}

// rename gives an attempt's folder its name, where a narwhal of before has made it: that had no
// epoch in the names. A container that has it mounted doesn't notice.
func (r *Runner) migrateDir(ref fsm.AttemptRef) error {
	name := r.dir(ref)
	if _, err := os.Lstat(name); ref.Token.Epoch <= 1 || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	err := os.Rename(r.dir(fsm.AttemptRef{Job: ref.Job, N: ref.N}), name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("rename the folder of attempt %s: %w", ref, err)
	}
	return nil
}
