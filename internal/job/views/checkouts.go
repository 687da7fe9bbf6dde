package views

// This file stores the checkouts of package keptcheckout between jobs. They are evicted like trees, but are in no job's layer.

import (
	"context"
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/workflow/results/channel"
)

// Entries of JobDir.
const (
	checkoutDir    = "checkout"
	checkoutOrigin = "checkout-origin"
)

// origin says where a job's checkout is kept.
type origin struct {
	Scope  string `json:"scope"` // relative to the data directory
	Record record `json:"record"`
}

func (job Job) checkout() keptcheckout.Dir {
	return keptcheckout.Dir(filepath.Join(job.Dir, JobDir, checkoutDir))
}

// HasCheckout reports whether the job's overlay has the files of a checkout.
func (job Job) HasCheckout() bool { return job.checkout().Layer() != "" }

// TakeCheckout returns the directory that keeps a job's checkout, or "" if the job can have no view of one. The directory
// has the latest idle checkout of the job's repository and trust level, if there is one.
func (s *Store) TakeCheckout(job Job) (keptcheckout.Dir, error) {
	dir := job.checkout()
	if err := os.RemoveAll(string(dir)); err != nil { // narwhal was restarted
		return "", err
	}

	// A restart of narwhal during the mount ends an attempt with a lent checkout. That must not happen to a job twice.
	isRetry := job.Ref.N > 1
	if isRetry || job.Workspace == "" || job.HasUser || s.Failure() != nil {
		return "", nil
	}

	for _, tree := range slices.Backward(s.list(checkoutScope(job))) {
		if !tree.invalid && s.claim(tree.path) {
			err := errors.Join(os.MkdirAll(filepath.Dir(string(dir)), 0o700), os.Rename(filepath.Join(s.cfg.Dir, tree.path), string(dir)))
			if !errors.Is(err, fs.ErrNotExist) { // otherwise it has just been evicted
				return dir, err
			}
		}
	}
	return dir, nil
}

// checkoutScope returns the directory with the checkouts that a job may take. No scope of caches has such a name.
func checkoutScope(job Job) string { return scopeDir(job.Repo, "\x00"+job.Trust) }

// claim reports whether the caller is the first to delete a record.
func (s *Store) claim(tree string) bool {
	return os.Remove(filepath.Join(s.cfg.Dir, tree+recordSuffix)) == nil
}

// LendCheckout moves a job's checkout, if it can be kept, into a layer of its overlay. If it returns true, the job cannot
// run without the overlay. It must be called before the job begins.
func (s *Store) LendCheckout(ctx context.Context, job Job) (lent bool, err error) {
	if job.checkout().IsEmpty() {
		return false, nil
	}
	if _, err := s.connect(ctx); err != nil && !job.HasCheckout() {
		return false, nil //nolint:nilerr // the job runs with its files, and Failure has the error
	}
	if err := job.checkout().Lend(job.Workspace, Workspace); err != nil || !job.HasCheckout() {
		return false, err
	}

	o := origin{Scope: checkoutScope(job), Record: record{Boot: s.cfg.Boot, Blob: job.Objects}}
	return true, channel.WriteJSON(filepath.Join(job.Dir, JobDir), checkoutOrigin, o)
}

// KeepCheckout stores the lent checkout of a job that has ended, if it has one.
func (s *Store) KeepCheckout(attemptDir string) error {
	job := Job{Dir: attemptDir}
	o, err := channel.ReadJSON[origin](filepath.Join(job.Dir, JobDir), checkoutOrigin)
	if err == nil {
		o.Record.DiskBytes, err = job.checkout().Reclaim()
	}
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}

	id := shortHash([]byte(rand.Text()))
	defer s.hold(filepath.Join(o.Scope, id))()
	scope := filepath.Join(s.cfg.Dir, o.Scope)
	if err := errors.Join(s.createScope(scope), os.Rename(string(job.checkout()), filepath.Join(scope, id))); err != nil {
		return err
	}
	return channel.WriteJSON(scope, id+recordSuffix, o.Record)
}
