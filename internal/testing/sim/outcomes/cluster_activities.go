package outcomes

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
)

// activityCommit returns the commit that the leader proposes for a writer's label, comment or release.
func (c *cluster) activityCommit(e *event, delivery string) fsm.Commit {
	r, subject := c.git.activityRef(e), map[bool]string{true: "wanted", false: "other"}[e.Flag]
	facts := &activity.Activity{ID: delivery, Subjects: []string{subject}, Writer: true}
	commit := fsm.Commit{Repo: appRepo, CloneURL: cloneURL(appRepo), Forge: "github", Event: fsm.Event(e.Do), Activity: facts}
	switch e.Do {
	case doLabel:
		commit = (&webhook{event: doPullRequest, ref: r, commit: c.git.heads[r]}).fsmCommit(delivery)
		commit.Action, commit.Activity, commit.Previous = activity.Labeled, facts, ""
	case doRelease:
		commit.Action, commit.Ref, facts.Subjects = "published", r.name, nil
	default:
		commit.Action = "created"
	}
	return commit
}
