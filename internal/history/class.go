package history

import (
	"cmp"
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
	// ClassHead marks a ClassBadge build that is not from `narwhal push`, of an older commit, or of only one workflow.
	ClassHead
	// ClassPush marks a build that a push created; see fsm.Build.IsPush.
	ClassPush
	// ClassVerdict marks a build whose result is passed, failed or errored. It may await approval.
	ClassVerdict
	// ClassCurrent marks a build whose commit was the head of its ref, unless the build is for an activity.
	ClassCurrent
	// classRan marks a build unless its result is that nothing ran.
	classRan
)

// classOf returns the classes of a build.
func classOf(b *fsm.Build) Class { return storedClassOf(b).withResult(b.Result()) }

// withResult returns c with the classes that follow from a build's result.
func (c Class) withResult(result fsm.Status) Class {
	c &^= ClassVerdict
	if isVerdict(result) {
		c |= ClassVerdict
	}
	if result != fsm.Skipped {
		c |= classRan
	}
	return c
}

func isVerdict(s fsm.Status) bool { return s == fsm.Passed || s == fsm.Failed || s == fsm.Errored }

// storedClassOf returns the classes that a segment stores. They depend on the status and not on the result, because
// the nodes of an older release read them during an upgrade.
func storedClassOf(b *fsm.Build) (c Class) {
	if countsForBadge(b) {
		c |= ClassBadge
		if b.Commit.Bundle == "" && b.RefState != fsm.RefBehind && b.Commit.Workflow == "" {
			c |= ClassHead
		}
	}
	if isVerdict(b.Status) {
		c |= ClassVerdict
	}
	if b.RefState == fsm.RefCurrent && b.Commit.Activity == nil {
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
	if b.Commit.Activity != nil {
		return false
	}
	switch b.RefState {
	case fsm.RefOff, fsm.RefSuperseded:
		return false
	case fsm.RefUnchecked:
		return !b.Result().Terminal() && b.Commit.Event != fsm.EventPullRequest
	default:
		return b.Commit.Event != fsm.EventPullRequest && b.Cause != fsm.CauseSkipped
	}
}

// Times are the times of a build with a result that statistics and retention need.
type Times struct {
	EndedAt time.Time     // for a build that awaits approval, the start of the wait
	Took    time.Duration // without waits for approval; 0 if it never started
	// KeepUntil is the latest expire_in of the build's artifacts, or zero.
	KeepUntil time.Time
}

func timesOf(b *fsm.Build, jobs []*fsm.Job) Times {
	t := Times{EndedAt: cmp.Or(b.EndedAt, b.AwaitingSince, b.CreatedAt), Took: b.Duration()}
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
