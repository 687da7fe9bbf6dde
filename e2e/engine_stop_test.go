package e2e

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/containerd/errdefs"
	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/client"
	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/internal/localcluster"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// deferredCleanup matches the messages that a stopping node logs when it leaves resources in the engine.
var deferredCleanup = regexp.MustCompile(`leaving .* (to|for) the next start`)

// engineUser is a node or a worker.
type engineUser struct {
	*localcluster.Node
	start func(context.Context) error
}

func (u engineUser) restart(ctx context.Context) error {
	u.Args = append(slices.Clip(u.Args), "--warm", "0") // new warm containers would be left behind again
	return u.start(ctx)
}

// engineUsers returns the running nodes, and the stopped workers that have deferred their cleanup.
func engineUsers(tc *testcluster.Cluster) (users []engineUser) {
	for _, n := range tc.Nodes {
		if n.Running() {
			users = append(users, engineUser{n.Node, n.Start})
		}
	}

	for _, w := range tc.Workers() {
		if !w.Running() && deferredCleanup.MatchString(w.Log()) {
			users = append(users, engineUser{w.Node, func(ctx context.Context) error { return relaunch(ctx, w) }})
		}
	}
	return users
}

// relaunch starts a worker again, and waits until it uses the engine.
func relaunch(ctx context.Context, w *testcluster.Worker) error {
	from := len(w.Log())
	if err := w.Launch(); err != nil {
		return err
	}

	return testcluster.Await(ctx, w.Name+" to start", func(context.Context) (bool, error) {
		return strings.Contains(w.Log()[from:], "worker started"), nil
	})
}

// stopNodes stops all nodes. A stopping node waits only a few seconds for the engine, and logs a message if it
// defers cleanup to its next start. In that case stopNodes restarts the nodes and waits for that cleanup.
func (e engine) stopNodes(ctx context.Context, tc *testcluster.Cluster) error {
	nodes := engineUsers(tc)
	for range 3 {
		var again atomic.Bool
		if err := forEachUser(nodes, func(n engineUser) error {
			if !n.Running() {
				again.Store(true)
				return nil
			}

			from := len(n.Log())
			err := n.Stop()
			if deferredCleanup.MatchString(n.Log()[from:]) {
				again.Store(true)
			}
			return err
		}); err != nil || !again.Load() {
			return err
		}
		left, err := e.api.ContainerList(ctx, client.ContainerListOptions{All: true, Filters: e.labelFilter()})
		if err != nil {
			return err
		}
		if err := forEachUser(nodes, func(n engineUser) error { return n.restart(ctx) }); err != nil {
			return err
		}
		if err := e.awaitRemoved(ctx, left.Items); err != nil {
			return err
		}
		if err := forEachUser(nodes, func(n engineUser) error { return e.awaitHolderImageRemoved(ctx, n) }); err != nil {
			return err
		}
	}
	return forEachUser(nodes, engineUser.Stop)
}

// awaitRemoved waits until none of the containers exists.
func (e engine) awaitRemoved(ctx context.Context, containers []container.Summary) error {
	return testcluster.Await(ctx, "the restarted nodes to remove leftover containers", func(ctx context.Context) (bool, error) {
		for _, c := range containers {
			if _, err := e.api.ContainerInspect(ctx, c.ID, client.ContainerInspectOptions{}); !errdefs.IsNotFound(err) {
				return false, errors.Join(err, fmt.Errorf("container %.12s %s still exists", c.ID, c.Names))
			}
		}
		return true, nil
	})
}

// awaitHolderImageRemoved waits for the last step of a node's cleanup, which a busy engine can delay beyond a shutdown.
func (e engine) awaitHolderImageRemoved(ctx context.Context, n engineUser) error {
	options := client.ImageListOptions{Filters: e.labelFilter("narwhal.node="+string(n.ID), "narwhal.role=netns")}

	return testcluster.Await(ctx, n.Name+" to remove the image of its namespace holders", func(ctx context.Context) (bool, error) {
		found, err := e.api.ImageList(ctx, options)
		return err == nil && len(found.Items) == 0, err
	})
}

// forEachUser calls do for all of them concurrently.
func forEachUser(nodes []engineUser, do func(engineUser) error) error {
	var all errgroup.Group
	for _, n := range nodes {
		all.Go(func() error { return do(n) })
	}
	return all.Wait()
}
