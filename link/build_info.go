package link

import (
	"cmp"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// BuildInfo holds the facts about a build that are not in its commit. It is zero if the leader runs an older release.
type BuildInfo struct {
	DefaultBranch  string    `json:"default_branch,omitempty"`  // a guess if it is not known
	PreviousCommit string    `json:"previous_commit,omitempty"` // empty if it is not known
	CreatedAt      time.Time `json:"created_at,omitzero"`
	// NeedFailed is true if a job that this one needs has failed.
	NeedFailed bool `json:"need_failed,omitempty"`
}

// WithCommitFacts returns f with the facts that its CommitVariables method uses.
func (w *Work) WithCommitFacts(f pipeline.Facts) pipeline.Facts {
	f.Message, f.Author = w.Commit.Message, w.Commit.Author
	f.SourceBranch = cmp.Or(w.Commit.SourceBranch, w.Commit.Branch())
	f.DefaultBranch, f.PreviousCommit = w.Build.DefaultBranch, w.Build.PreviousCommit
	f.Action, f.Labels, f.Activity = w.Commit.Action, w.Commit.Labels, w.Commit.Activity
	if f.Event == "" { // the caller wants only the variables
		f.Event = string(w.Commit.Event)
	}
	return f
}
