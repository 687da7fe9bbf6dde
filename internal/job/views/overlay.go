package views

// This file is the node's side of a job's overlay.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
)

// MayOpen reports whether Allow has let a job open a tree.
func (job Job) MayOpen() bool {
	sources, _ := fs.Glob(os.DirFS(job.Dir), filepath.Join(JobDir, sourcePrefix+"*")) // it fails only for an invalid pattern
	return len(sources) > 0
}

func (job Job) overlayDir() string { return filepath.Join(job.Dir, JobDir, overlayDir) }

// Mount gives a job's container an overlay with the trees of its scopes, and sends the descriptor to the supervisor. If that
// fails and the job can run without it, Mount returns the reason as refusal.
func (s *Store) Mount(ctx context.Context, job Job) (refusal string, err error) {
	// It fails if the job has asked before, so no step has run in the workspace.
	if err := errors.Join(os.MkdirAll(filepath.Dir(job.overlayDir()), 0o700), os.Mkdir(job.overlayDir(), 0o700)); err != nil {
		return "", err
	}

	err = s.mount(ctx, job, socketPath)
	if err == nil || ctx.Err() != nil { // the mounter may still be working
		return "", err
	}
	if job.HasCheckout() {
		if errFiles := job.checkout().GiveUp(); errFiles != nil {
			return "", errors.Join(err, errFiles)
		}
	}
	return err.Error(), nil
}

// Remount mounts a job's overlay again, if it had one, after its container has been restarted.
func (s *Store) Remount(ctx context.Context, job Job) error {
	if _, err := os.Lstat(filepath.Join(job.overlayDir(), mountedFile)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err := s.mount(ctx, job, ""); err != nil {
		return fmt.Errorf("mount the job's files: %w", err)
	}
	return nil
}

func (s *Store) mount(ctx context.Context, job Job, socket string) (err error) {
	r := mountRequest{Socket: socket}
	if r.Dir, err = filepath.Rel(s.cfg.Dir, job.overlayDir()); err != nil {
		return err
	}
	if job.Workspace != "" {
		if r.Workspace, err = filepath.Rel(s.cfg.Dir, job.Workspace); err != nil {
			return err
		}
	}

	if layer := job.checkout().Layer(); layer != "" {
		if layer, err = filepath.Rel(s.cfg.Dir, layer); err != nil {
			return err
		}
		r.Layers = append(r.Layers, layer)
	}
	for _, scope := range job.Scopes {
		dir := scopeDir(job.Repo, scope)
		if err := s.createScope(filepath.Join(s.cfg.Dir, dir)); err != nil {
			return err
		}
		if layer := filepath.Dir(dir); !slices.Contains(r.Layers, layer) {
			r.Layers = append(r.Layers, layer)
		}
	}

	m, err := s.connect(ctx)
	if err != nil {
		return err
	}
	if r.Container, r.PID, err = s.cfg.Container(ctx, job.Ref); err != nil {
		return err
	}
	_, err = m.call(ctx, command{Mount: &r})
	return err
}

// Release keeps the checkout of a job that has ended, and deletes its overlay if the node could not.
func (s *Store) Release(ctx context.Context, attemptDir string) error {
	return errors.Join(s.KeepCheckout(attemptDir), s.removeOverlay(ctx, Job{Dir: attemptDir}))
}

func (s *Store) removeOverlay(ctx context.Context, job Job) error {
	if _, err := os.Lstat(job.overlayDir()); errors.Is(err, fs.ErrNotExist) || os.Geteuid() == 0 {
		return nil
	}

	dir, err := filepath.Rel(s.cfg.Dir, job.overlayDir())
	if err != nil {
		return err
	}
	m, err := s.connect(ctx)
	if err != nil {
		return err
	}
	_, err = m.call(ctx, command{Remove: dir})
	return err
}
