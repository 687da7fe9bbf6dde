package executor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/codepr/narwhal/internal/job/buildcache"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/supervise"
)

// prepare creates the files and directories that the containers mount, and writes the spec. Files are mounted
// individually, so the job cannot replace a file that narwhal reads with a symbolic link.
func (d *Docker) prepare(ctx context.Context, s *attemptSetup) error {
	t, images := s.t, s.images
	if err := t.createMountSources(); err != nil {
		return err
	}
	baseEnv := []string{"GIT_CONFIG_COUNT=1", "GIT_CONFIG_KEY_0=safe.directory", "GIT_CONFIG_VALUE_0=*"}
	baseEnv = append(baseEnv, d.dockerEnv(t)...)
	baseEnv = append(baseEnv, privateEngineEnv(t)...)
	spec := supervisorTask(t, containerWorkspace, baseEnv, d.cfg.Grace, d.cfg.LogLimit)
	spec.Where = "image " + t.Work.Spec.Image
	spec.Install = true
	spec.Engine = hasPrivateEngine(t)
	spec.BuildCache = buildcache.NewSpec(t.Work.Spec.BuildCache, binaryCommand(len(d.libraries) > 0))
	spec.OOMScore = t.oomScore(containerOOMScore, stepOOMScore)
	spec.MemoryLimit, spec.MemoryBytes = display.Bytes(memoryLimit(t)), memoryLimit(t)
	spec.SocketDir = filepath.Join(containerJobDir, supervise.SocketsDir)
	if t.FenceGrace > 0 && d.lease != nil {
		spec.Lease, spec.FenceGrace = filepath.Join(containerJobDir, supervise.LeaseFile), t.FenceGrace
	}
	spec.Open = os.Geteuid() != 0
	spec.Marks = nil // all processes end with the container
	for i := range spec.Steps {
		if unavailable := images[t.Work.Spec.Steps[i].Image].unavailable; unavailable != nil {
			spec.Steps[i].Missing = &supervise.Missing{Cause: unavailable.Cause, Message: unavailable.Message}
		}
	}
	if err := t.prepareBuilds(&spec); err != nil {
		return err
	}
	s.preparePlugins(&spec, baseEnv)
	// The directory of the sockets is the only one besides the workspace that step containers mount too.
	err := prepareSplit(t, &spec, filepath.Join(t.Dir, supervise.SocketsDir), spec.SocketDir,
		binaryCommand(len(d.libraries) > 0))
	if err != nil {
		return err
	}
	if err := d.prepareWorkflow(s, &spec); err != nil {
		return err
	}
	if spec.Chown, err = prepareOwnership(s); err != nil {
		return fmt.Errorf("prepare workspace: %w", err)
	}
	if spec.Views, err = d.offerViews(ctx, s, spec.Chown); err != nil {
		return fmt.Errorf("prepare the view of the checkout: %w", err)
	}
	setUsers(&spec, t.Work.Spec, images)
	return supervise.WriteSpec(t.Dir, spec)
}

// createMountSources creates the mounted parts of the attempt's directory, except the checkout and the spec.
func (t Task) createMountSources() error {
	for _, path := range []string{t.log(), t.journal()} {
		if err := touch(path); err != nil {
			return err
		}
	}
	for name, mode := range map[string]fs.FileMode{supervise.InDir: 0o755, supervise.OutDir: 0o777, supervise.SocketsDir: 0o777} {
		if err := t.mkdir(name, mode); err != nil {
			return err
		}
	}
	return nil
}

// touch creates a file that any container user can write to.
func touch(path string) error {
	file, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND|syscall.O_NOFOLLOW, 0o666)
	if err != nil {
		return err
	}
	// Chmod overrides the umask.
	return errors.Join(file.Chmod(0o666), file.Close())
}

// mkdir creates a subdirectory of the attempt's directory with exactly the given mode.
func (t Task) mkdir(name string, mode fs.FileMode) error {
	path := filepath.Join(t.Dir, name)
	if err := os.Mkdir(path, mode); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return os.Chmod(path, mode)
}
