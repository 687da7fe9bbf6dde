package node_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// The fourth node has no Raft log.
func TestEveryNodeShowsTheUsage(t *testing.T) {
	t.Parallel()
	c := testnode.Start(t, 4, nil)
	for _, n := range c.Nodes {
		testnode.Await(t, "the usage on "+n.Config.Name, func(ctx context.Context) (bool, error) {
			nodes, nodesErr := n.Client(t).Nodes(ctx)
			status, statusErr := n.Client(t).Status(ctx)
			if err := errors.Join(nodesErr, statusErr); err != nil {
				return false, err
			}
			nodes = slices.DeleteFunc(nodes, func(n api.Node) bool { return n.Used == nil })
			members := slices.DeleteFunc(status.Members, func(m api.Member) bool { return m.Used == nil })
			return len(nodes) == 4 && len(members) == 4, fmt.Errorf("%d nodes and %d members", len(nodes), len(members))
		})
	}
}
