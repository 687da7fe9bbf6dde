package fsm

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Limits on the total size of the results in each pool, in bytes; see resultLimit.
const (
	maxResultBytes     = 32 << 20
	maxRepoResultBytes = 8 << 20
	// maxUntrustedResultBytes applies to one pull request, or to the bundles pushed to one branch, so that they cannot
	// evict the other results of their pool.
	maxUntrustedResultBytes = 1 << 20
)

// resultLimit returns the limits of the pools for a repository or the cluster. Results are held in memory, so the
// pools of pull requests are smaller.
func resultLimit(bytes int) func(pool) int {
	return func(p pool) int {
		if p == poolChanges || p == poolForks {
			return bytes / 4
		}
		return bytes
	}
}

// recordJobResult stores the result of a job with "reuse" that is about to end, or records that it has reused one.
func (tx *txn) recordJobResult(j *Job, o *Outcome) {
	report := o.Reuse
	if report == nil || j.Spec.Reuse == nil || tx.version < stateversion.Reuse || o.Status != Passed && o.Status != Failed {
		return
	}
	r := &JobResult{
		Repo: j.Repo, Scope: report.Scope, Name: j.Name, Key: report.Key, Inputs: report.Inputs, Job: j.ID, UsedAt: tx.now,
	}
	if report.From != nil {
		j.ReusedFrom = report.From
		tx.useResult(r.key(), o.Artifacts)
		return
	}
	// The trust level may have changed while the job ran.
	if !strings.HasPrefix(r.Scope, resultScope(tx.policy().trust(tx.buildOf(j)), "")) {
		return
	}
	if r.Failed = o.Status == Failed || slices.ContainsFunc(o.Steps, stepFailed); !r.Failed {
		r.copyValues(o, tx.version)
	}
	tx.results.Insert(r.key(), r)
	if isUntrustedResultScope(r.Scope) {
		tx.evictResults(nameKey(r.Repo, r.Scope, ""), func(pool) int { return maxUntrustedResultBytes })
	}
	tx.evictResults(nameKey(r.Repo, ""), resultLimit(maxRepoResultBytes))
	tx.evictResults(nil, resultLimit(maxResultBytes))
}

func stepFailed(s StepResult) bool { return s.Status != Passed && s.Status != Skipped }

// copyValues copies the parts of an outcome that a later job reuses.
func (r *JobResult) copyValues(o *Outcome, version uint) {
	if version >= stateversion.Outcomes {
		r.LiteralOutputs, r.Warnings, r.Coverage = o.LiteralOutputs, limitWarnings(o.Warnings), o.Coverage
	}
	r.Artifacts, r.Outputs, r.Summary, r.Generated = o.Artifacts, o.Outputs, o.Summary, o.Generated
	for _, s := range o.Steps {
		r.Steps = append(r.Steps, StepResult{Name: s.Name, Title: s.Title, Status: s.Status})
	}
	if o.Tests != nil {
		tests := *o.Tests
		tests.Passes, tests.PassTimes = nil, nil // only for comparing runs
		r.Tests = &tests
	}
}

// useResult records that a result was reused. artifacts has the holders that the reusing node has confirmed.
func (tx *txn) useResult(key []byte, artifacts *Artifacts) {
	old, ok := tx.results.Get(key)
	if !ok {
		return
	}
	next := *old
	next.UsedAt = tx.now
	if artifacts != nil && old.hasArchive(artifacts.Archive.Digest) {
		next.Artifacts = artifacts
	}
	tx.results.Insert(key, &next)
}

func (r *JobResult) hasArchive(digest string) bool {
	return r.Artifacts != nil && r.Artifacts.Archive.Digest == digest
}

// evictResults deletes the expired results under prefix, and then others until each pool fits in its limit.
func (tx *txn) evictResults(prefix []byte, limit func(pool) int) {
	var kept []evictable
	for _, r := range collect(&tx.results, prefix) {
		if tx.settledAge(r.UsedAt) > resultRetention {
			tx.results.Delete(r.key())
		} else {
			kept = append(kept, evictable{key: r.key(), repo: r.Repo, pool: r.pool(), size: r.size(), usedAt: r.UsedAt})
		}
	}
	for _, key := range tx.excess(kept, limit) {
		tx.results.Delete(key)
	}
}

// setResultHolders updates the holders of a result's artifacts. c.Ref comes from resultBlobs, or matches no result.
func (tx *txn) setResultHolders(c *SetBlobHolders) {
	for _, old := range collect(&tx.results, nameKey(c.Ref.Repo, c.Ref.Scope, "")) {
		if old.Key == c.Ref.Key && old.hasArchive(c.Digest) {
			next, artifacts := *old, *old.Artifacts
			artifacts.Archive.Holders, next.Artifacts = slices.Clone(c.Holders), &artifacts
			tx.results.Insert(next.key(), &next)
		}
	}
}

// moveResults moves the results of a renamed repository. They replace any that an unrelated repository has left.
func (tx *txn) moveResults(from, to string) {
	if from == to {
		return
	}
	deleteAll(&tx.results, nameKey(to, ""))
	move(&tx.results, from, func(r *JobResult) []byte {
		r.Repo = to
		return r.key()
	})
}
