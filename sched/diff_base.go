package sched

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// maxUntested limits how many untested pushes diffBase skips. Beyond that, all files count as changed.
const maxUntested = 100

// diffBase returns the SHA against which a push's changed files are computed: the latest earlier commit whose build
// has completed or will complete. The push thereby also tests the changes of the incomplete builds in between.
func diffBase(s *fsm.State, build *fsm.Build) string {
	c := build.Commit
	if c.Event != fsm.EventPush {
		return c.Before
	}
	c.Before = beforeGap(s, build)
	for range maxUntested {
		last := c
		last.SHA = c.Before
		b, ok := s.BuildByKey(last.Key())
		if !ok || !incomplete(s, b) {
			return c.Before
		}
		c.Before = beforeGap(s, b)
	}
	return ""
}

// beforeGap returns the SHA that the ref had before b's push. If the webhooks of earlier pushes were missed (a gap),
// it returns the SHA of the last push before the gap, because the missed pushes are not built.
func beforeGap(s *fsm.State, b *fsm.Build) string {
	if b.OutOfOrder && b.Commit.Before != "" {
		if previous, ok := s.PreviousPush(b); ok && previous.Commit.SHA != b.Commit.SHA {
			return previous.Commit.SHA
		}
	}
	return b.Commit.Before
}

// incomplete reports whether a build was canceled before all its jobs ran, or may still be replaced by a newer
// build. Jobs that await approval are ignored, because they may never run.
func incomplete(s *fsm.State, b *fsm.Build) bool {
	jobs := make([]*fsm.Job, b.Jobs)
	for seq := range b.Jobs {
		var ok bool
		if jobs[seq], ok = s.Job(fsm.JobID{Build: b.ID, Seq: seq}); !ok {
			return false
		}
	}
	if jobs[0].Status != fsm.Passed { // the plan job has not passed, so the other jobs may never exist
		return true
	}
	memo := make(map[uint32]bool, len(jobs))
	var awaitsApproval func(seq uint32) bool
	awaitsApproval = func(seq uint32) bool {
		awaits, ok := memo[seq]
		if !ok {
			j := jobs[seq]
			awaits = j.RequiresApproval() && j.ApprovedBy == "" || slices.ContainsFunc(j.Needs, awaitsApproval)
			memo[seq] = awaits
		}
		return awaits
	}
	for seq, j := range jobs[1:] {
		group, grouped := j.Group()
		stopped := j.CanceledBy != "" && (j.Status == fsm.Canceled || !j.Status.Terminal())
		replaceable := grouped && group.CancelInProgress && !j.Status.Terminal()
		if (stopped || replaceable) && !awaitsApproval(uint32(seq+1)) {
			return true
		}
	}
	return false
}
