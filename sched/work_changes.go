package sched

import (
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
)

// addChanges sets what the path filters of a push or a pull request see.
func addChanges(w *link.Work, s *fsm.State, b *fsm.Build, plan *fsm.Job) {
	if b.Commit.Event != fsm.EventPush && b.Commit.Event != fsm.EventPullRequest {
		return
	}

	bases, baseBranch, repair, pending := s.PathChanges(b, plan)
	w.Commit.Before, w.OtherBases = bases[0], bases[1:]
	w.BaseBranch, w.BaseRepair = baseBranch, repair
	w.BaseHead = s.BaseHead(b)
	w.Pending = nilIfEmpty(pending)
}
