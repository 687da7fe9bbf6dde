package sched

import (
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// buildInfo returns the facts about b that the variables of j need.
func buildInfo(s *fsm.State, b *fsm.Build, j *fsm.Job) link.BuildInfo {
	return link.BuildInfo{
		DefaultBranch:  strings.TrimPrefix(s.DefaultRef(b.Commit.Repo), "refs/heads/"),
		PreviousCommit: previousCommit(&b.Commit), CreatedAt: b.CreatedAt,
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
