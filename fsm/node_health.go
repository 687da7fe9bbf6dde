package fsm

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// This file keeps the health of each node and worker. A host is paused while its own probe fails, or after jobs that could
// not start there have started elsewhere. A bad pipeline and a shared outage fail on every host, so they pause none.

// maxFailedStarts is the number of failed starts in a row that pause a host.
const maxFailedStarts = 3

// maxSharedFailures replaces maxFailedStarts for jobs that have failed on other hosts too. Each may have met an outage that
// ended just before it started.
const maxSharedFailures = 6

// Pause says why a host gets no jobs.
type Pause struct {
	Reason string    `json:"reason"`
	Since  time.Time `json:"since"`
	Probed bool      `json:"probed,omitempty" doc:"True if the host fails its own probe; otherwise jobs have failed to start there"`
}

// SetHealth records the result of a host's probe. Without a Problem, it also ends a pause for failed starts.
type SetHealth struct {
	Node        NodeID `json:"node"`
	Incarnation uint64 `json:"incarnation"`
	Problem     string `json:"problem,omitempty"`
}

// startFailures describes the failed starts of one kind of job on a host, since the last one started there.
type startFailures struct {
	First     uint64 `json:"first"`               // the index of the earliest one's assignment
	Confirmed int    `json:"confirmed,omitempty"` // how many of these jobs have started elsewhere
	Shared    int    `json:"shared,omitempty"`    // likewise, for those that had failed on several hosts
	Last      uint64 `json:"last,omitempty"`      // the index of the latest such start
}

func (tx *txn) setHealth(c *SetHealth) error {
	old, ok := tx.nodes.Get([]byte(c.Node))
	if !ok {
		return ErrUnknownNode
	}
	if old.Incarnation != c.Incarnation {
		return ErrNodeChanged
	}

	next := *old
	next.Paused = nil
	if c.Problem != "" {
		next.Paused = &Pause{Reason: statusMessage(c.Problem), Since: tx.now, Probed: true}
	}

	tx.nodes.Insert([]byte(c.Node), &next)
	return nil
}

// recordFailedStart notes on its host that an attempt has failed to start.
func (tx *txn) recordFailedStart(j *Job, a *Attempt) {
	n, ok := tx.nodes.Get([]byte(a.Node))
	if !ok || !tx.maySuspectHost(j, a) {
		return
	}

	failures := n.FailedStarts[j.Kind]
	if failures.First == 0 || a.Token.Index < failures.First {
		failures.First = a.Token.Index
		tx.nodes.Insert([]byte(n.ID), n.withFailures(j.Kind, failures))
	}
}

// maySuspectHost reports whether a failed start says something about its host, if the job then starts elsewhere. Another
// host may have an image, or the commit of an earlier build, without reaching a server.
func (tx *txn) maySuspectHost(j *Job, a *Attempt) bool {
	b := tx.buildOf(j)
	switch {
	case tx.policy().isFork(b):
		return false
	case a.FailedStart == failedstart.Origin:
		return j.ID.Seq == 0 && b.RetryOf == 0 && len(tx.buildsOfCommit(&b.Commit)) == 1
	}
	return a.FailedStart == failedstart.Unknown && a.Cause != CauseImagePull
}

// recordGoodStart clears the failed starts of an attempt's host, and counts those of its job against the other hosts.
func (tx *txn) recordGoodStart(j *Job, a *Attempt) {
	if tx.version < stateversion.SafeDefaults {
		return
	}

	if n, ok := tx.nodes.Get([]byte(a.Node)); ok && n.FailedStarts[j.Kind].First != 0 {
		tx.nodes.Insert([]byte(n.ID), n.withFailures(j.Kind, startFailures{}))
	}

	earlier := j.runAttempts()
	earlier = earlier[:len(earlier)-1]
	if len(earlier) == 0 {
		return
	}

	if last := &earlier[len(earlier)-1]; last.FailedStart.Waits() {
		tx.endOutage(j.Repo, last.Cause)
	}
	if slices.ContainsFunc(earlier, func(e Attempt) bool { return e.Node == a.Node }) {
		return // the failure was not confined to the other hosts
	}

	// A job that has failed on several hosts may have met a shared outage. Hosts do not share an engine.
	onSeveralHosts := slices.ContainsFunc(earlier, func(e Attempt) bool { return e.Node != earlier[0].Node })
	for i := range slices.Backward(earlier) {
		if failed := &earlier[i]; tx.maySuspectHost(j, failed) {
			mayBeShared := onSeveralHosts && failed.Cause != CauseEngine
			tx.confirmFailedStart(j, failed, mayBeShared)
		}
	}
}

// confirmFailedStart counts a failed start of a job that has now started elsewhere, and may pause its host.
func (tx *txn) confirmFailedStart(j *Job, failed *Attempt, mayBeShared bool) {
	n, ok := tx.nodes.Get([]byte(failed.Node))
	if !ok || n.Paused != nil {
		return
	}

	failures := n.FailedStarts[j.Kind]
	if failures.First == 0 || failed.Token.Index < failures.First {
		return // another job has started there since
	}

	// The end of a shared outage also lets jobs start elsewhere. So the host must have failed again after the last such
	// start, unless its own engine has refused the job.
	isNew := failed.Token.Index > failures.Last
	isLatestOfJob := failed.N == len(j.Attempts)-1
	if !isNew && (failed.Cause != CauseEngine || !isLatestOfJob || failures.Confirmed >= maxFailedStarts) {
		return
	}

	if mayBeShared {
		failures.Shared++
	} else {
		failures.Confirmed++
	}
	failures.Last = tx.index

	next := n.withFailures(j.Kind, failures)
	inARow := failures.Confirmed + failures.Shared
	if failures.Confirmed >= maxFailedStarts || inARow >= maxSharedFailures {
		// The attempt's message is left out, because readers of other repositories see the reason.
		next.Paused = &Pause{Since: tx.now, Reason: fmt.Sprintf(
			"%d jobs in a row did not start here, but did on other hosts; the last was %s, with the cause %s",
			inARow, j.Ref(*failed), failed.Cause)}
	}
	tx.nodes.Insert([]byte(n.ID), next)
}

// withFailures returns a copy of the node with other failed starts of one kind of job.
func (n *Node) withFailures(kind JobKind, failures startFailures) *Node {
	all := make(map[JobKind]startFailures)
	maps.Copy(all, n.FailedStarts)

	all[kind] = failures
	if failures.First == 0 {
		delete(all, kind)
	}

	next := *n
	next.FailedStarts = nil
	if len(all) > 0 {
		next.FailedStarts = all
	}
	return &next
}
