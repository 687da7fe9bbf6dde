package history

import (
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Class is a set of properties by which builds can be selected. The values are stored in segments.
type Class uint8

// The classes.
const (
	// ClassBadge marks a build that reflects the status of its branch.
	ClassBadge Class = 1 << iota
	// ClassHead marks a ClassBadge build that is neither from `narwhal push` nor of an older commit.
	ClassHead
	// ClassPush marks a build that a push created; see fsm.Build.IsPush.
	ClassPush
	// ClassVerdict marks a build that passed, failed or errored.
	ClassVerdict
	// ClassCurrent marks a build whose commit was the head of its ref.
	ClassCurrent
)

// classOf returns the classes of a build.
func classOf(b *fsm.Build) (c Class) {
	if countsForBadge(b) {
		c |= ClassBadge
		if b.Commit.Bundle == "" && b.RefState != fsm.RefBehind {
			c |= ClassHead
		}
	}
	if b.Status == fsm.Passed || b.Status == fsm.Failed || b.Status == fsm.Errored {
		c |= ClassVerdict
	}
	if b.RefState == fsm.RefCurrent {
		c |= ClassCurrent
	}
	return c
}

// has reports whether a build has all classes of c. ClassPush is tested last, because that needs a hash.
func (c Class) has(b *fsm.Build) bool {
	cheap := c &^ ClassPush
	return classOf(b)&cheap == cheap && (c&ClassPush == 0 || b.IsPush())
}

func countsForBadge(b *fsm.Build) bool {
	switch b.RefState {
	case fsm.RefOff, fsm.RefSuperseded:
		return false
	case fsm.RefUnchecked:
		return !b.Status.Terminal() && b.Commit.Event != fsm.EventPullRequest
	default:
		return b.Commit.Event != fsm.EventPullRequest && b.Cause != fsm.CauseSkipped
	}
}

// Times are the times of a finished build that statistics and retention need.
type Times struct {
	EndedAt time.Time
	Took    time.Duration // 0 if it never started
	// KeepUntil is the latest expire_in of the build's artifacts, or zero.
	KeepUntil time.Time
}

func timesOf(b *fsm.Build, jobs []*fsm.Job) Times {
	t := Times{EndedAt: b.EndedAt}
	if !b.StartedAt.IsZero() && b.EndedAt.After(b.StartedAt) {
		t.Took = b.EndedAt.Sub(b.StartedAt)
	}
	for _, j := range jobs {
		for i := range j.Attempts {
			if a := j.Attempts[i].Artifacts; a != nil && a.ExpireAt.After(t.KeepUntil) {
				t.KeepUntil = a.ExpireAt
			}
		}
	}
	return t
}

// searchable returns the form in which a commit message is stored for searches.
func searchable(message string) string {
	return strings.ReplaceAll(strings.ToLower(message), "\x00", " ")
}
