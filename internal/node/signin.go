package node

import (
	"context"

	"github.com/codepr/narwhal/internal/signin"
)

// refreshPeople keeps the groups and permissions of signed-in people up to date. It runs on the leader.
func (n *node) refreshPeople(ctx context.Context) error {
	refresher := &signin.Refresher{
		Clock:  n.clock,
		Client: signin.NewClient(n.secrets, n.secrets, n.replica.State), State: n.replica.State,
		Propose: n.proposer.Propose, Log: n.log.With("part", "sign-in"),
	}
	return refresher.Run(ctx)
}
