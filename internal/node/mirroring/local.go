package mirroring

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/peer"
)

const (
	// maxClones limits a node's concurrent clones, so that adding many repositories does not slow down its jobs.
	maxClones    = 2
	maxQueued    = 256
	diskInterval = time.Second
)

var errDiskFull = errors.New("the disk is above --disk-high")

// Register serves the leader's calls.
func (s *Service) Register(mux *http.ServeMux) {
	startCall.Handle(mux, s.serveStart)
	baseCall.Handle(mux, s.serveBase)
}

func (s *Service) serveStart(ctx context.Context, r request) (peer.None, error) {
	switch {
	case len(r.Commits) != 1:
		return peer.None{}, peer.Errorf(http.StatusUnprocessableEntity, "got %d commits, want 1", len(r.Commits))
	case s.DiskFull(ctx):
		return peer.None{}, peer.Errorf(http.StatusInsufficientStorage, "%s", errDiskFull)
	}
	select {
	case s.queue <- r:
		return peer.None{}, nil
	default:
		return peer.None{}, peer.Errorf(http.StatusServiceUnavailable, "%d mirrors are queued", maxQueued)
	}
}

// Run clones the queued mirrors until ctx is done.
func (s *Service) Run(ctx context.Context) error {
	var workers sync.WaitGroup
	for range maxClones {
		workers.Go(func() {
			for {
				select {
				case <-ctx.Done():
					return
				case r := <-s.queue:
					if err := s.clone(ctx, r); err != nil && ctx.Err() == nil {
						s.log.Info("cannot create the mirror; the first build will fetch", "repo", r.Repo, "error", err)
					}
				}
			}
		})
	}
	workers.Wait()
	return nil
}

// clone fetches a repository's full history, and gives up if the disk fills. A job that needs the history meanwhile waits
// for this fetch, and takes over if it ends early.
func (s *Service) clone(ctx context.Context, r request) error {
	if s.DiskFull(ctx) {
		return errDiskFull
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		for backoff.Sleep(ctx, diskInterval) {
			if s.DiskFull(ctx) {
				cancel(errDiskFull)
			}
		}
	})
	fetchCtx, c, err := s.prepare(ctx, r)
	if err != nil {
		return err
	}
	c.SHA = r.Commits[0]
	if err := s.Mirrors.Clone(fetchCtx, c); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// serveBase returns the status 502 if another node would probably fail too.
func (s *Service) serveBase(ctx context.Context, r request) (base *fsm.Blob, err error) {
	if s.DiskFull(ctx) {
		return nil, peer.Errorf(http.StatusInsufficientStorage, "%s", errDiskFull)
	}
	ctx, c, err := s.prepare(ctx, r)
	if err != nil {
		return nil, err
	}
	err = s.Mirrors.BundleBase(ctx, c, r.Commits, func(bundle io.Reader) (string, error) {
		digest, size, err := s.PutBundle(ctx, bundle, r.Limit)
		base = &fsm.Blob{Digest: digest, Size: size, Holders: []fsm.NodeID{s.Peers.Self()}}
		return digest, err
	})
	if err != nil {
		return nil, peer.Errorf(http.StatusBadGateway, "%s", err)
	}
	return base, nil
}

// prepare returns the context and the commit, without a SHA, with which Mirrors fetches the request's repository.
func (s *Service) prepare(ctx context.Context, r request) (context.Context, fsm.Commit, error) {
	c := fsm.Commit{Repo: r.Repo, CloneURL: r.CloneURL}
	ctx, err := s.WithAccess(checkout.WithScope(ctx, checkout.Scope{Repo: r.RepoID, Peers: r.Peers}), c, r.Access)
	return ctx, c, err
}
