package sched

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// buildInfo returns the facts about b that the variables of j need.
func buildInfo(s *fsm.State, b *fsm.Build, j *fsm.Job) link.BuildInfo {
	return link.BuildInfo{
		DefaultBranch:  strings.TrimPrefix(s.DefaultRef(b.Commit.Repo), "refs/heads/"),
		PreviousCommit: cmp.Or(previousCommit(&b.Commit), previousHead(s, b)), CreatedAt: b.CreatedAt,
		NeedFailed: j.Spec != nil && j.Spec.When.On != pipeline.OnSuccess && s.NeedFailed(j),
	}
}

// previousCommit returns the SHA that the ref pointed to before the push, or "".
func previousCommit(c *fsm.Commit) string {
	switch {
	case c.Event == fsm.EventPush && c.Previous == "",
		c.Unverified && (c.Event == fsm.EventPush || c.Event == fsm.EventTag): // Previous is only a request's claim
		return c.Before
	case strings.Trim(c.Previous, "0") == "": // the push created the ref
		return ""
	}
	return c.Previous
}

// previousHead returns the commit that a pull request was built for before the push of b, or "". The webhooks of Gitea
// and Forgejo do not name it.
func previousHead(s *fsm.State, b *fsm.Build) string {
	c := &b.Commit
	if c.Action != activity.Synchronize || c.Previous != "" {
		return ""
	}

	for _, other := range slices.Backward(recentBuilds(s, originalOf(s, b))) {
		if o := &other.Commit; other.IsPush() && o.Ref == c.Ref && o.CloneURL == c.CloneURL && o.SHA != c.SHA {
			return o.SHA
		}
	}
	return ""
}
