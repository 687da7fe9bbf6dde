package checkout

import (
	"context"

	"github.com/codepr/narwhal/fsm"
)

// MergeBase returns the commit at which c, which Ensure has fetched, diverges from a branch. It returns "" if they share
// no history, or if the branch contains c.
func (s *Mirrors) MergeBase(ctx context.Context, c fsm.Commit, branch string) (string, error) {
	m, err := s.mirrorFor(ctx, c)
	if err != nil {
		return "", err
	}

	c.Event = fsm.EventPullRequest
	c.Base = branch
	c.Before = ""
	base, _, err := m.comparisonBase(ctx, c)
	return base, err
}
