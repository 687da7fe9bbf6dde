package node

import (
	"context"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/doctor"
	"github.com/codepr/narwhal/internal/node/mirroring"
)

func (n *node) newMirroring() *mirroring.Service {
	deps := mirroring.Deps{
		State: n.replica.State, Peers: n.peers, Announce: n.dispatcher.ExpectMirror,
		MayRun: func(s *fsm.State, node fsm.NodeID, repo string) bool {
			return checkGitAccess(s, gitAccess{Node: node, Repo: repo}) == nil
		},
		WithAccess: n.withGitAccess, PutBundle: n.storage.Bundles.Put,
		DiskFull: doctor.Host{DataDir: n.cfg.DataDir, DiskHigh: n.cfg.Storage.Watermarks.High}.DiskFull,
	}
	if n.worker != nil {
		deps.Mirrors = n.worker.Mirrors
	}
	return mirroring.New(deps, n.log.With("part", "mirrors"))
}

// withGitAccess is withGitPolicy with the credentials of the commit's repository.
func (n *node) withGitAccess(ctx context.Context, c fsm.Commit, access *fsm.CloneAccess) (context.Context, error) {
	ctx, err := n.withGitPolicy(ctx, c.Repo)
	if err != nil {
		return nil, err
	}
	return n.worker.WithAccess(ctx, c, access), nil
}
