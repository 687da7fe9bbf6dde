package node

import (
	"context"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/causetext"
	"github.com/codepr/narwhal/internal/job/outline"
	"github.com/codepr/narwhal/internal/settings"
	"github.com/codepr/narwhal/notice"
)

// newNotifier returns the sender of commit statuses and outgoing webhooks. Its loop runs on the leader.
func (n *node) newNotifier() *notice.Notifier {
	id := n.cluster.Identity()
	cfg := notice.Config{
		Watch: n.replica.Watch, Propose: n.proposer.Propose, URL: n.cfg.API.URL, Cluster: id.ClusterID, Series: id.Series(),
		Open: n.openClusterSecret, Annotations: n.annotations, Cause: n.commentCause,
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

// commentCause returns the cause of a job's failure for the comment on its pull request. The readers of a pull request
// need no role here, so it returns "" unless the logs are public or an admin has allowed it.
func (n *node) commentCause(ctx context.Context, s *fsm.State, j *fsm.Job) string {
	isAllowed, _ := settings.For(s, j.Repo).Bool(settings.CommentLogs)
	isPublic := settings.NewPolicy(s.Settings(), s.RenamedPublicRead()).IsPublic(j.Repo, n.cfg.API.PublicRead)
	if !isAllowed && !isPublic {
		return ""
	}

	cause := n.api.Cause(ctx, s, j)
	cause.LogError = "" // it may name nodes
	return causetext.Of(&cause)
}

// openClusterSecret decrypts a value that belongs to no repository, such as a forge's token.
func (n *node) openClusterSecret(name string, sealed []byte) (string, error) {
	return n.secrets.Open("", name, sealed)
}
