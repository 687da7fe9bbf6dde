package fsm

// This file orders the commits of deployments. Apply cannot run git, so a plan job that finds a deployment reports
// a bounded part of its commit's history, and a deployment keeps that report while it is running or current.

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Limits of a CommitHistory.
const (
	// MaxAncestors is the number of ancestors that NewCommitHistory keeps.
	MaxAncestors = 500
	// MaxLoggedCommits limits CommitHistory.Log.
	MaxLoggedCommits = 30

	ancestorDigestLen = 5 // a lookup finds a commit by accident with a probability below 1e-9
)

// CommitHistory is what git reported about the commit of a build that may deploy.
type CommitHistory struct {
	// Ancestors holds a short digest of each of the nearest ancestors.
	Ancestors []byte `json:"ancestors,omitempty"`
	// Descendants lists the commits that were deployed at the time of planning and descend from this one, at any
	// distance.
	Descendants []string `json:"descendants,omitempty"`
	// Log holds the commit and its nearest ancestors, nearest first.
	Log []LoggedCommit `json:"log,omitempty"`
	// Emails holds the addresses of the commit's author and committer.
	Emails []string `json:"emails,omitempty"`
	// Jobs names the commit's jobs that may deploy. A name that ends with a slash stands for all that start with it.
	Jobs []string `json:"jobs,omitempty" since:"12" optional:"true"`
}

// LoggedCommit describes one commit of a history.
type LoggedCommit struct {
	SHA     string `json:"sha"`
	Message string `json:"message,omitempty"` // first line only
	Author  string `json:"author,omitempty"`
}

// NewCommitHistory returns the history of a commit with the given proper ancestors, nearest first.
func NewCommitHistory(ancestors []string) *CommitHistory {
	h := &CommitHistory{}
	for _, sha := range ancestors[:min(len(ancestors), MaxAncestors)] {
		h.Ancestors = append(h.Ancestors, ancestorDigest(sha)...)
	}
	return h
}

func ancestorDigest(sha string) []byte {
	sum := sha256.Sum256([]byte(sha))
	return sum[:ancestorDigestLen]
}

// hasAncestor reports whether sha is a recorded ancestor. h may be nil.
func (h *CommitHistory) hasAncestor(sha string) bool {
	if h == nil {
		return false
	}
	want := ancestorDigest(sha)
	for digest := range slices.Chunk(h.Ancestors, ancestorDigestLen) {
		if bytes.Equal(digest, want) {
			return true
		}
	}
	return false
}

// isFarFrom reports whether h, the history of sha, is cut off before it reaches any commit of other, so that the commit
// of other may be an ancestor that h does not record. Both may be nil. It is false before state version 12.
func (h *CommitHistory) isFarFrom(other *CommitHistory, sha string) bool {
	if !h.listsJobs() || other == nil || len(h.Ancestors) < MaxAncestors*ancestorDigestLen || other.hasAncestor(sha) {
		return false
	}

	for digest := range slices.Chunk(other.Ancestors, ancestorDigestLen) {
		if bytes.Contains(h.Ancestors, digest) {
			return false
		}
	}
	return true
}

// without returns the logged commits that are neither sha nor among its ancestors, which other records. more is true
// if the log may end before the last such commit. Both histories may be nil.
func (h *CommitHistory) without(sha string, other *CommitHistory) (commits []LoggedCommit, more bool) {
	if h == nil {
		return nil, true
	}
	for i, c := range h.Log {
		if c.SHA == sha && other == nil { // the remaining commits are probably its ancestors
			break
		}
		if c.SHA != sha && !other.hasAncestor(c.SHA) {
			commits, more = append(commits, c), i == MaxLoggedCommits-1
		}
	}
	return commits, more
}

// recordHistory stores a plan job's report about the commit of b, if there is one.
func (tx *txn) recordHistory(b *Build, o *Outcome) {
	if o.History == nil || tx.version < stateversion.Outcomes {
		return
	}
	next := *b
	pushID := tx.pushesOf(&b.Commit).lastPushOf(b.Commit.SHA)
	next.History, next.HeadAt = o.History, max(b.HeadAt, pushID)
	if push, ok := tx.builds.Get(pushID.key()); ok {
		pusher := cmp.Or(push.Commit.Pusher, push.By)
		next.Commit.Pusher = cmp.Or(b.Commit.Pusher, pusher)
		if b.Commit.Activity != nil { // its Pusher is the sender of the event
			next.StartedBy = withUser(b.StartedBy, pusher)
		}
	}
	confirmedHead := o.Verification != nil && o.Verification.Head == b.Commit.SHA
	if next.HeadAt == 0 && confirmedHead && b.RetryOf == 0 {
		next.HeadAt = b.ID
	}
	tx.putBuild(&next)
}

// lastPushOf returns the build of the latest push that moved the ref to a commit, or 0.
func (h pushHistory) lastPushOf(sha string) BuildID {
	for _, b := range h {
		if b.Commit.SHA == sha && b.movedRef() {
			return b.ID
		}
	}
	return 0
}

// movedRef reports whether b is a push that made its commit the head of its ref.
func (b *Build) movedRef() bool { return b.IsPush() && b.RefState == RefCurrent && !b.CountsAsManual }

// headAt returns HeadAt, also for a push that has none recorded.
func (b *Build) headAt() BuildID {
	if b.movedRef() {
		return max(b.ID, b.HeadAt)
	}
	return b.HeadAt
}

// headAt returns HeadAt, also for the deployment of a webhook's build that has none recorded.
func (d *Deployment) headAt() BuildID {
	if d.HeadAt == 0 && d.StartedBy == "" && (d.Event == EventPush || d.Event == EventTag) {
		return d.Job.Build
	}
	return d.HeadAt
}

// olderThan reports whether b's commit is an ancestor of the commit of d, or was pushed to b's ref before it. pushes is
// the history of b's ref.
func (b *Build) olderThan(d *Deployment, pushes pushHistory) bool {
	c := &b.Commit
	if c.SHA == d.SHA {
		return false
	}
	if d.History.hasAncestor(c.SHA) || b.History != nil && slices.Contains(b.History.Descendants, d.SHA) {
		return true
	}
	if b.ID < d.Job.Build && d.Ref != c.Ref && d.History.isFarFrom(b.History, d.SHA) { // its plan may not have known d
		return true
	}

	own, other := max(b.headAt(), pushes.lastPushOf(c.SHA)), pushes.lastPushOf(d.SHA)
	if d.Ref == c.Ref {
		other = max(other, d.headAt())
	}
	return own != 0 && own < other
}
