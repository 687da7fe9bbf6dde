package runner

// This file keeps the key with which the node reads the values that a job's steps have masked.

import (
	"os"
	"path/filepath"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/job/addmask"
)

const (
	maskKeyFile = "mask-key" // in the attempt's directory
	// sealedMaskKey is the name for which that file is encrypted. No secret can have it.
	sealedMaskKey = "attempt/mask-key"
)

// createMaskKey gives the task a key, if the node shows text from the job: reports, file names or the output of services.
func (r *Runner) createMaskKey(t *executor.Task) {
	if spec := t.Work.Spec; spec.Artifacts == nil && len(spec.Services) == 0 && !spec.RunsActions() {
		return
	}

	t.MaskKey = addmask.NewKey()
	if sealed, err := r.cfg.Seal("", sealedMaskKey, t.MaskKey.Seed); err == nil {
		_ = os.WriteFile(filepath.Join(t.Dir, maskKeyFile), sealed, 0o600) // without it, a restarted node omits that text
	}
}

// loadMaskKey restores the task's key after a restart.
func (r *Runner) loadMaskKey(t *executor.Task) {
	sealed, err := os.ReadFile(filepath.Join(t.Dir, maskKeyFile))
	if err != nil {
		t.MaskKey.Unreported = t.Work.Spec.RunsActions() // an older release may have started the job
		return
	}

	if seed, err := r.cfg.Unseal("", sealedMaskKey, sealed); err == nil {
		t.MaskKey.Seed = seed
	}
}
