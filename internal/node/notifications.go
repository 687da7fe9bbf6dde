package node

import (
	"context"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/notice"
)

// newNotifier returns the sender of commit statuses and outgoing webhooks. Its loop runs on the leader.
func (n *node) newNotifier() *notice.Notifier {
	id := n.cluster.Identity()
	cfg := notice.Config{
		Watch: n.replica.Watch, Propose: n.proposer.Propose, URL: n.cfg.API.URL, Cluster: id.ClusterID, Series: id.Series(),
		Open: n.openClusterSecret, Annotations: n.annotations,
		Log: n.log.With("part", "notices"),
	}
	if n.traces != nil {
		cfg.Posted = n.traces.Posted
	}
	return notice.New(cfg)
}

// annotations returns the annotations in the part of an attempt's log that is available.
func (n *node) annotations(ctx context.Context, job fsm.JobID, a fsm.Attempt) []outline.Annotation {
	log, err := n.api.LogIndex(ctx, job, a, 0)
	if err != nil {
		n.log.Debug("cannot read all annotations of a job", "job", job, "error", err)
	}
	return log.Outline().Annotations()
}

// openClusterSecret decrypts a value that belongs to no repository, such as a forge's token.
func (n *node) openClusterSecret(name string, sealed []byte) (string, error) {
	return n.secrets.Open("", name, sealed)
}
