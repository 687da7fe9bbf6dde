package executor

// This file gives a workflow's job the shims of the tools that GitHub's runners have. All jobs of a node mount the same
// ones, so a job costs no file.

import (
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"github.com/moby/moby/api/types/mount"

	"github.com/codepr/narwhal/internal/workflow/runnertools"
	"github.com/codepr/narwhal/internal/workflow/steps"
	"github.com/codepr/narwhal/supervise"
)

const (
	shimsDir          = "shims" // in DockerConfig.Dir, or else in the attempt's InDir
	containerShimsDir = "/narwhal/tools"
)

// toolShims records whether this process has written the node's shims.
type toolShims struct {
	mu      sync.Mutex
	written bool
}

// shimMounts returns the mount of the node's shims. It does not depend on a setting, so that a warm container suits any
// repository.
func (d *Docker) shimMounts(t Task) []mount.Mount {
	if d.cfg.Dir == "" || !replacesRunner(t.Work.Spec) {
		return nil
	}

	dir := filepath.Join(d.cfg.Dir, shimsDir)
	_ = os.Mkdir(dir, 0o755) // it usually exists, and offerTools reports any other error
	return []mount.Mount{readOnlyBind(dir, containerShimsDir)}
}

// offerTools lets a job install the tools that its image lacks, unless a setting forbids that.
func (d *Docker) offerTools(t Task, job *steps.Job) (err error) {
	if w := t.Work.Workflow; !replacesRunner(t.Work.Spec) || w != nil && w.Actions.NoToolInstall {
		return nil
	}

	request := d.superviseCommand(filepath.Join(containerJobDir, supervise.SocketsDir), "--tool")
	if d.cfg.Dir == "" {
		job.Shims = filepath.Join(containerJobDir, InDir, shimsDir)
		err = runnertools.WriteShims(filepath.Join(t.Dir, InDir, shimsDir), request)
	} else {
		job.Shims = containerShimsDir
		err = d.shims.write(filepath.Join(d.cfg.Dir, shimsDir), request)
	}
	if err != nil {
		return fmt.Errorf("write the shims of missing tools: %w", err)
	}
	return nil
}

func (s *toolShims) write(dir string, request []string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.written {
		return nil
	}

	err := runnertools.WriteShims(dir, request)
	s.written = err == nil
	return err
}
