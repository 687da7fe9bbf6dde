package chaos

// This file has the faults of a host that is alive but broken.

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// errNotApplicable is returned by an injectFunc that has changed nothing.
var errNotApplicable = errors.New("the fault does not apply now")

// breakGit gives a fault to the git of a node, of a worker, or else of all.
func breakGit(fault testcluster.GitFault) injectFunc {
	return func(_ context.Context, t target) (func(context.Context) error, error) {
		pid := testcluster.AllProcesses
		if t.node != nil {
			pid = t.node.PID()
		} else if t.worker != nil {
			pid = t.worker.PID()
		}

		if pid != testcluster.AllProcesses && !hasOpenedLedger(pid) {
			return nil, errNotApplicable
		}

		repair, err := t.git.Break(pid, fault)
		return func(context.Context) error { return repair() }, err
	}
}

// breakEngine gives a fault to the requests of a node's current process.
func breakEngine(fault testcluster.EngineFault) injectFunc {
	return func(_ context.Context, t target) (func(context.Context) error, error) {
		pid := t.node.PID()
		if !hasOpenedLedger(pid) {
			return nil, errNotApplicable
		}

		repair := t.services.Proxy.Break(pid, fault)
		return func(context.Context) error { repair(); return nil }, nil
	}
}

// hasOpenedLedger reports whether a node or worker has started. Until then, it exits if its host is broken, and leaves
// the retry to its service manager.
func hasOpenedLedger(pid int) bool {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	return slices.ContainsFunc(files, func(file string) bool {
		path, _ := os.Readlink(file)
		return filepath.Base(path) == "ledger"
	})
}

// launcher restarts nodes. A node cannot start on a read-only disk, so a restart first ends that fault, as a reboot
// would.
type launcher struct {
	mu       sync.Mutex
	readOnly *testcluster.Node // the last node that had the fault
	repair   func() error      // may be called repeatedly
}

func (l *launcher) launch(n *testcluster.Node) error {
	l.mu.Lock()
	defer l.mu.Unlock()

	if n == l.readOnly {
		if err := l.repair(); err != nil {
			return err
		}
	}
	return n.Launch()
}

// readOnlyNode makes the data directory of a node read-only.
func readOnlyNode(ctx context.Context, t target) (func(context.Context) error, error) {
	t.launcher.mu.Lock()
	defer t.launcher.mu.Unlock()

	if !hasOpenedLedger(t.node.PID()) || !servesAPI(ctx, t.node) {
		return nil, errNotApplicable
	}

	unmount, err := testcluster.MountReadOnly(t.node.Dir)
	if err != nil {
		return nil, err
	}

	repair := sync.OnceValue(func() error {
		defer t.endEarly()
		return unmount()
	})
	t.launcher.readOnly = t.node
	t.launcher.repair = repair
	return func(context.Context) error { return repair() }, nil
}

// servesAPI reports whether a node responds. It has then written all files of its start.
func servesAPI(ctx context.Context, n *testcluster.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()

	c, err := n.Client()
	if err == nil {
		_, err = c.Status(ctx)
	}
	return err == nil
}

// readOnlyWorker makes the data directory of a worker read-only. A pool may destroy its machine at any time.
func readOnlyWorker(_ context.Context, t target) (func(context.Context) error, error) {
	if !hasOpenedLedger(t.worker.PID()) {
		return nil, errNotApplicable
	}

	repair, err := testcluster.MountReadOnly(t.worker.Dir)
	if err != nil && !t.worker.Running() {
		return nil, errNotApplicable
	}

	return func(context.Context) error {
		if err := repair(); err != nil && t.worker.Running() {
			return err
		}
		return nil
	}, err
}
