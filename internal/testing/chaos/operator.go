package chaos

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// action is an operator's procedure from the manual. It runs under load, on a healthy cluster and without other
// faults, and ends with all nodes started again.
type action struct {
	kind      string
	losesDisk bool // the action waits until the damage of earlier faults is repaired
	run       func(o *operator, ctx context.Context, n *testcluster.Node) error
}

// actions lists all kinds of action.
var actions = []action{
	{kind: "wipe", losesDisk: true, run: (*operator).wipe},
	{kind: "remove", losesDisk: true, run: (*operator).remove},
	{kind: "leave", run: (*operator).leave},
	{kind: "rotate", run: (*operator).rotate},
	{kind: "restore", run: (*operator).restore},
	{kind: "recover", run: (*operator).recover},
}

// actionTimeout limits one action, including the wait for a healthy cluster before and after it.
const actionTimeout = 6 * time.Minute

// operator performs the actions.
type operator struct {
	*injector
	load   *load
	random *rand.Rand
}

// run performs each of the configured actions once, in random order, and repeats that until ctx is done. It completes
// an action that it has started.
func (o *operator) run(ctx context.Context) error {
	deck := slices.DeleteFunc(slices.Clone(actions), func(a action) bool { return !o.config.selects(a.kind) })
	for len(deck) > 0 {
		o.random.Shuffle(len(deck), func(i, j int) { deck[i], deck[j] = deck[j], deck[i] })
		for _, a := range deck {
			pause := 10*time.Second + time.Duration(o.random.Int64N(int64(10*time.Second)))
			targetRole, choice := anyRole[o.random.IntN(len(anyRole))], o.random.IntN(1<<16)
			if !backoff.Sleep(ctx, pause) {
				return nil
			}
			if err := o.perform(context.WithoutCancel(ctx), a, targetRole, choice); err != nil {
				return fmt.Errorf("%s %s: %w", a.kind, targetRole, err)
			}
		}
	}
	return nil
}

func (o *operator) perform(ctx context.Context, a action, targetRole role, choice int) error {
	o.exclusive.Lock()
	defer o.exclusive.Unlock()
	ctx, cancel := context.WithTimeout(ctx, actionTimeout)
	defer cancel()
	if err := o.healAll(ctx); err != nil {
		return err
	}
	if a.losesDisk {
		if err := o.awaitRedundancy(ctx); err != nil {
			return err
		}
	}
	candidates := o.nodesWithRole(ctx, targetRole)
	if len(candidates) == 0 {
		candidates = o.config.Cluster.Nodes
	}
	n := candidates[choice%len(candidates)]
	o.config.Logf("%s %s (%s)", a.kind, targetRole, n.Name)
	started := time.Now()
	if err := a.run(o, ctx, n); err != nil {
		return err
	}
	o.count(a.kind)
	took := time.Since(started)
	if err := o.healAll(ctx); err != nil {
		return err
	}
	o.config.Logf("%s took %s; the cluster was ready after %s", a.kind, took.Round(time.Second),
		time.Since(started).Round(time.Second))
	return nil
}

// awaitRedundancy waits until the health checks report that the files of recent and of archived builds are replicated.
func (o *operator) awaitRedundancy(ctx context.Context) error {
	c, err := o.config.Cluster.Client()
	if err != nil {
		return err
	}
	return testcluster.Await(ctx, "all files to be replicated", func(ctx context.Context) (bool, error) {
		checks, err := c.HealthChecks(ctx)
		if err != nil {
			return false, err
		}
		files := slices.DeleteFunc(slices.Clone(checks.Findings), func(f api.Finding) bool {
			return f.Check != "redundancy" || !strings.Contains(f.Message, "files of ")
		})
		if len(files) > 0 && !slices.ContainsFunc(files, func(f api.Finding) bool { return f.Result != api.CheckOK }) {
			return true, nil
		}
		backoff.Sleep(ctx, time.Second) // the checks run commands on every node
		return false, fmt.Errorf("findings: %v", checks.Findings)
	})
}

// wipe loses a host with its disk, and joins it again at the same address.
func (o *operator) wipe(ctx context.Context, n *testcluster.Node) error {
	defer o.record(diskLost, nodeIDs(n), time.Now())
	if err := o.loseHost(ctx, n); err != nil {
		return err
	}
	return n.Rejoin(ctx, o.other(n))
}

// remove loses a host with its disk, removes its node from the cluster, and then joins it again.
func (o *operator) remove(ctx context.Context, n *testcluster.Node) error {
	defer o.record(diskLost, nodeIDs(n), time.Now())
	if err := o.loseHost(ctx, n); err != nil {
		return err
	}
	other := o.other(n)
	err := testcluster.Await(ctx, n.Name+" to be reported as dead", func(ctx context.Context) (bool, error) {
		c, err := other.Client()
		if err != nil {
			return false, err
		}
		nodes, err := c.Nodes(ctx)
		return slices.ContainsFunc(nodes, func(m api.Node) bool { return m.ID == n.ID && !m.Alive }) &&
			slices.ContainsFunc(nodes, func(m api.Node) bool { return m.Leader && m.Alive }), err
	})
	if err != nil {
		return err
	}
	if err := o.awaitRemovable(ctx, other, n); err != nil {
		return err
	}
	if err := o.command(ctx, other, "nodes", "rm", string(n.ID), "--yes"); err != nil {
		return err
	}
	return n.Rejoin(ctx, other)
}

// awaitRemovable waits for the end of two temporary refusals: the leader may detect the failure later than live, and a job
// with on_node_loss: fail blocks the removal until --lost-after. The caller's removal reports any other error.
func (o *operator) awaitRemovable(ctx context.Context, live, dead *testcluster.Node) error {
	c, err := live.Client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var logged string
	return testcluster.Await(ctx, dead.Name+" to be removable", func(ctx context.Context) (bool, error) {
		_, err := c.PreviewNodeRemoval(ctx, string(dead.ID))
		p, ok := errors.AsType[*api.Problem](err)
		temporary := ok && (strings.Contains(p.Detail, "is alive") || strings.Contains(p.Detail, "on_node_loss: fail"))
		if temporary && p.Detail != logged {
			logged = p.Detail
			o.config.Logf("waiting: %s", logged)
		}
		return !temporary && ctx.Err() == nil, err
	})
}

// leave makes a node leave, deletes its data and joins it again. It explains no damage at all.
func (o *operator) leave(ctx context.Context, n *testcluster.Node) error {
	n.ExpectExit()
	if err := o.command(ctx, n, "leave"); err != nil {
		return err
	}
	if err := n.WaitExit(ctx); err != nil {
		return err
	}
	return n.Rejoin(ctx, o.other(n))
}

// rotate replaces the cluster's keys, and kills and restarts n while that is in progress.
func (o *operator) rotate(ctx context.Context, n *testcluster.Node) error {
	defer o.record(exited, nodeIDs(n), time.Now())
	other := o.other(n)
	old, err := client.New(client.Config{Addrs: []string{other.API}, Token: other.Token})
	if err != nil {
		return err
	}
	before, err := old.Keys(ctx)
	if err != nil {
		return err
	}
	rotation, running := errgroup.WithContext(ctx)
	rotation.Go(func() error { return o.command(ctx, other, "keys", "rotate", "--yes") })
	// A node that is down before the rotation starts gets no keys, and could not restart.
	err = testcluster.Await(running, "the rotation to start", func(ctx context.Context) (bool, error) {
		now, err := old.Keys(ctx)
		started := now.Rotation != nil && (before.Rotation == nil || now.Rotation.ID != before.Rotation.ID)
		return started || isUnauthorized(err), err
	})
	if err != nil {
		return errors.Join(rotation.Wait(), err)
	}
	backoff.Sleep(ctx, time.Duration(o.random.Int64N(int64(time.Second))))
	if err := errors.Join(n.Kill(), n.Launch(), rotation.Wait()); err != nil {
		return err
	}
	if _, err := old.Status(ctx); !isUnauthorized(err) {
		return errors.Join(errors.New("the old admin token was not rejected"), err)
	}
	return nil
}

func isUnauthorized(err error) bool {
	problem, ok := errors.AsType[*api.Problem](err)
	return ok && problem.Status == http.StatusUnauthorized
}

// restore backs up the idle cluster, stops it, and restores the backup on n. The other nodes keep their data.
func (o *operator) restore(ctx context.Context, n *testcluster.Node) error {
	resume, err := o.load.pause(ctx)
	defer resume()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.config.Dir, "backup")
	if err != nil {
		return err
	}
	backup, passphrase := filepath.Join(dir, "snapshot"), filepath.Join(dir, "passphrase")
	if err := os.WriteFile(passphrase, []byte("a passphrase for the test"), 0o600); err != nil {
		return err
	}
	err = o.command(ctx, n, "snapshot", "save", backup, "--with-files", "--passphrase-file", passphrase)
	if err != nil {
		return err
	}
	return o.restartFrom(ctx, n, "snapshot", "restore", backup, "--passphrase-file", passphrase)
}

// recover kills all nodes and starts a new generation from the leader, which has every committed entry.
func (o *operator) recover(ctx context.Context, _ *testcluster.Node) error {
	n, err := o.config.Cluster.Leader(ctx)
	if err != nil {
		return err
	}
	return o.restartFrom(ctx, n, "recover")
}

// restartFrom starts a new generation of the cluster from n, and confirms it, which resumes the pool.
func (o *operator) restartFrom(ctx context.Context, n *testcluster.Node, command ...string) error {
	if err := o.restartAll(ctx, n, command); err != nil {
		return err
	}
	return o.command(ctx, n, "snapshot", "confirm", "--yes")
}

// restartAll kills all nodes, n last, and runs a command on the data directory of n. It then starts them, n first.
func (o *operator) restartAll(ctx context.Context, n *testcluster.Node, command []string) error {
	cluster := o.config.Cluster
	defer o.record(exited, nodeIDs(cluster.Nodes...), time.Now())
	var errs []error
	for _, other := range cluster.Nodes {
		if other != n {
			errs = append(errs, other.Kill())
		}
	}
	if err := errors.Join(append(errs, n.Kill())...); err != nil {
		return err
	}
	if err := cluster.Run(ctx, append(command, "--data-dir", n.Dir, "--yes")...); err != nil {
		return err
	}
	if err := n.Start(ctx); err != nil {
		return err
	}
	return o.healAll(ctx)
}

// command runs a client command as an operator on the host of n would.
func (o *operator) command(ctx context.Context, n *testcluster.Node, args ...string) error {
	return o.config.Cluster.Run(ctx, append(args, "--addr", n.API, "--data-dir", n.Dir)...)
}

// loseHost ends a node and all its jobs.
func (o *operator) loseHost(ctx context.Context, n *testcluster.Node) error {
	if err := n.Crash(); err != nil || o.config.Services == nil {
		return err
	}
	return o.config.Services.removeContainers(ctx, n.ID)
}

// other returns a node that is not n.
func (o *operator) other(n *testcluster.Node) *testcluster.Node {
	nodes := o.config.Cluster.Nodes
	return nodes[(slices.Index(nodes, n)+1)%len(nodes)]
}
