package node_test

import (
	"context"
	"testing"

	"github.com/codepr/narwhal/internal/testing/testnode"
)

func TestDrainedLeaderHandsOver(t *testing.T) {
	t.Parallel()
	c := testnode.Start(t, 3, nil)
	old := c.Leader(t)

	_, err := c.Client(t).Drain(testnode.Context(t), old.Config.Name)
	must(t, err)

	testnode.Await(t, "another node to lead", func(context.Context) (bool, error) { return c.Leader(t) != old, nil })
}
