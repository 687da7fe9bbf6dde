package compat

import (
	"context"
	"fmt"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// buildsUntilArchiving is the number of finished builds at which the second release archives the oldest 250.
const buildsUntilArchiving = 1250

// archiveBuilds adds canceled builds until the node has moved all earlier finished builds to its history.
func archiveBuilds(ctx context.Context, t *testing.T, n *node) {
	t.Helper()
	repo, err := newRepository("acme/canceled")
	must(t, err)
	_, err = n.client.Drain(ctx, n.Name) // so that no build is planned
	must(t, err)
	var requests errgroup.Group
	requests.SetLimit(50)
	for i := range buildsUntilArchiving {
		requests.Go(func() error {
			commit := api.NewBuild{Repo: repo.Name, CloneURL: repo.URL(), SHA: fmt.Sprintf("%040x", i+1)}
			build, err := n.client.CreateBuild(ctx, commit, client.NewKey())
			if err == nil {
				_, err = n.client.CancelBuild(ctx, build.ID)
			}
			return err
		})
	}
	must(t, requests.Wait())
	_, err = n.client.Resume(ctx, n.Name)
	must(t, err)
	must(t, testcluster.Await(ctx, "the first build to be archived", n.hasArchivedFirstBuild))
}

func (n *node) hasArchivedFirstBuild(ctx context.Context) (bool, error) {
	state, err := n.state(ctx)
	if err != nil {
		return false, err
	}
	_, inState := state.Build(1)
	return !inState, nil
}

// rotateKeys replaces the cluster's keys, so that the data directory and the snapshot file have rotated ones.
func rotateKeys(ctx context.Context, t *testing.T, n *node) {
	t.Helper()
	// Unlike the built-in token, this one stays valid.
	token, err := n.client.CreateToken(ctx, api.NewToken{Name: "rotation", Role: fsm.RoleAdmin}, client.NewKey())
	must(t, err)
	c, err := client.New(client.Config{Addrs: []string{n.API}, Token: token.Secret})
	must(t, err)
	_, err = c.RotateKeys(ctx, client.NewKey())
	must(t, err)
	must(t, testcluster.Await(ctx, "the key rotation", func(ctx context.Context) (bool, error) {
		keys, err := c.Keys(ctx)
		return err == nil && keys.Rotation != nil && keys.Rotation.Phase == "finished", err
	}))
	must(t, n.Stop())
	must(t, start(ctx, n.Node)) // reads the new built-in token
	n.client, err = n.Client()
	must(t, err)
}
