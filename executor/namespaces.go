package executor

// This file decides which jobs reuse a network namespace. Package netns keeps the namespaces.

import (
	"context"
	"fmt"
	"path/filepath"

	"github.com/codepr/narwhal/executor/internal/netns"
	"github.com/codepr/narwhal/fsm"
)

// networkFilesDir is in the attempt's directory. It holds the files for /etc of a job that reuses a namespace.
const networkFilesDir = "etc"

func (d *Docker) newNamespacePool() *netns.Pool {
	return netns.New(netns.Config{
		API: d.api, Scope: d.scope, Command: d.superviseCommand("--idle", "/"), Mounts: d.binaryMounts(),
		Network: d.nets.EnsureShared, Detach: d.cleanupContext, Log: d.log,
	})
}

// reusesNamespace reports whether the attempt may join the namespace of a holder.
func (d *Docker) reusesNamespace(s *attemptSetup) bool {
	if d.cfg.WarmDir == "" || d.cfg.Standalone { // the executor keeps no idle containers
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
func (r *dockerRun) checkNamespace(o fsm.Outcome) fsm.Outcome {
	if o.Status != fsm.Failed || r.namespace == nil || r.namespace.Exists() {
		return o
	}
	return nodeLost(o, "the container that held the job's network was stopped from outside narwhal")
}
