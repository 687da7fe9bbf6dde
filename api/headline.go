package api

import (
	"context"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Headline is the status of a repository's default branch, by the rules of that branch's badge.
type Headline struct {
	Branch    string      `json:"branch,omitempty" doc:"The default branch; if that is unknown, the branch of the repository's badge"`
	Status    fsm.Status  `json:"status,omitempty" enum:"running,passed,failed,errored,canceled" doc:"Latest result, or running before the first one; absent if no build counts"`
	Build     fsm.BuildID `json:"build,omitempty" doc:"Build that has the result"`
	CreatedAt time.Time   `json:"created_at,omitzero" doc:"When that build was created"`
	Running   bool        `json:"running,omitempty" doc:"True if a build of the branch is queued or running"`
}

// headlineOf returns the headline of a repository that has builds. It uses another branch only while the default
// branch is unknown.
func headlineOf(ctx context.Context, repo string) *Headline {
	branch := stateOf(ctx).DefaultBranch(repo)
	status := historyOf(ctx).BranchStatus(repo, branch)
	h := &Headline{Branch: branch, Running: status.Running}
	if b := status.Build; b != nil {
		h.Branch, h.Status, h.Build, h.CreatedAt = b.Commit.Branch(), status.Result, b.ID, b.CreatedAt
	} else if status.Running {
		h.Status = fsm.Running
	}
	return h
}
