package executor

// This file decides which jobs reuse a network namespace. Package netns keeps the namespaces.

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor/internal/netns"
	"github.com/codepr/narwhal/fsm"
)

// networkFilesDir is in the attempt's directory. It holds the files for /etc of a job that reuses a namespace.
const networkFilesDir = "etc"

func (d *Docker) newNamespacePool() *netns.Pool {
	return netns.New(netns.Config{
		API: d.api.Client, Scope: d.scope, Command: d.superviseCommand("--idle", "/"), Mounts: d.binaryMounts(),
		Network: d.nets.EnsureShared, Detach: d.cleanupContext, Log: d.log,
	})
}

// reusesNamespace reports whether the attempt may join the namespace of a holder.
func (d *Docker) reusesNamespace(s *attemptSetup) bool {
	if d.cfg.WarmDir == "" || d.cfg.Standalone || d.cfg.NewNamespaces { // the executor keeps no holders
		return false
	}
	// Containers in one network namespace also share their user namespace. The holder has no SELinux label for narwhal's
	// binary, and Podman has its own rules for the files in /etc.
	if e := s.engine; e.UserNS || e.Rootless || e.SELinux || e.podman {
		return false
	}
	// Services need their own network, and a job with a capability could change the namespace.
	return len(s.t.Work.Spec.Services) == 0 && len(s.t.Work.Spec.Capabilities()) == 0
}

// namespaceScope identifies a repository and trust level. Its jobs may see traces of each other's traffic.
func namespaceScope(t Task) string { return fmt.Sprint(t.Work.RepoID, " ", packageScope(&t.Work)) }

// chooseNetwork gives the attempt's containers a free namespace, or else a network. scope is empty for a warm
// container. The caller must call done after it has created all of the containers, also after an error.
func (d *Docker) chooseNetwork(ctx context.Context, s *attemptSetup, scope string) (done func(), err error) {
	done = func() {}
	if d.reusesNamespace(s) {
		s.namespace, done = d.namespaces.Take(ctx, scope)
	}
	if s.namespace == nil {
		s.network, err = d.network(ctx, s.t)
		return done, err
	}
	s.network = d.nets.Shared()
	s.networkFiles, err = s.namespace.CopyFiles(filepath.Join(s.t.Dir, networkFilesDir))
	return done, err
}

// checkNamespace corrects the outcome of a job that may have failed because it lost its network.
func (r *dockerRun) checkNamespace(ctx context.Context, o fsm.Outcome) (fsm.Outcome, error) {
	if o.Status != fsm.Failed {
		return o, nil
	}
	if lost, err := r.lostNamespace(ctx); err != nil || !lost {
		return o, err
	}
	return nodeLost(o, "the container that held the job's network was stopped from outside narwhal"), nil
}

// lostNamespace reports whether the job has joined a holder that is no longer running. It asks the engine, because the
// pool does not know the holders of adopted jobs.
func (r *dockerRun) lostNamespace(ctx context.Context) (bool, error) {
	if _, err := os.Lstat(filepath.Join(r.t.Dir, networkFilesDir)); errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	job, err := r.d.api.ContainerInspect(ctx, r.id, client.ContainerInspectOptions{})
	switch {
	case errdefs.IsNotFound(err):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("inspect container: %w", err)
	case !job.Container.HostConfig.NetworkMode.IsContainer(): // the files are those of a discarded warm container
		return false, nil
	}
	holder, err := r.d.api.ContainerInspect(ctx, job.Container.HostConfig.NetworkMode.ConnectedContainer(), client.ContainerInspectOptions{})
	switch {
	case errdefs.IsNotFound(err):
		return true, nil
	case err != nil:
		return false, fmt.Errorf("inspect namespace holder: %w", err)
	}
	// A holder that was restarted has a new namespace.
	holderStart, holderErr := time.Parse(time.RFC3339Nano, holder.Container.State.StartedAt)
	jobStart, jobErr := time.Parse(time.RFC3339Nano, job.Container.State.StartedAt)
	return !holder.Container.State.Running || holderErr == nil && jobErr == nil && holderStart.After(jobStart), nil
}
