package fsm

import (
	"cmp"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// maxRefResults limits NotificationTarget.Results. Above it, the least recently updated result is evicted, and passed
// results before all others.
const maxRefResults = 1_000

// RefResult is the latest result of the builds of one ref and event. Events are separate because they run different
// jobs: a failing nightly build would otherwise alternate with passing pushes.
type RefResult struct {
	Repo   string  `json:"repo"`
	Ref    string  `json:"ref"`
	Event  Event   `json:"event"`
	Build  BuildID `json:"build"`
	Status Status  `json:"status"`
	// Workflow is Commit.Workflow. Such builds run different jobs too.
	Workflow string `json:"workflow,omitempty" since:"11"`
}

// notifyVerdict sends the verdict of a build that awaits approval to the webhooks that report results. Such a build
// may not end for weeks.
func (tx *txn) notifyVerdict(b *Build) {
	if b.Verdict == "" || b.isSilent() {
		return
	}
	for _, target := range tx.webhooksOf(b) {
		switch {
		case target.OnChange:
			tx.notifyChange(target, b)
		case target.Format != "" && target.selects(b.Verdict):
			tx.notifyTarget(target, b)
		case tx.version >= stateversion.Outcomes && severity(b.Verdict) >= severity(Failed) && slices.Contains(target.On, b.Verdict):
			tx.notifyTarget(target, b) // not for a pass, which a receiver may take as the end of the build
		}
	}
}

// notifyChange records a build's result for a webhook with OnChange, and enqueues it if it differs from the previous
// result. A ref without a known result counts as passed. Builds in which nothing ran, and builds that a newer commit
// has replaced, are ignored.
func (tx *txn) notifyChange(target *NotificationTarget, b *Build) {
	c, status := &b.Commit, b.Result()
	if status != Passed && status != Failed && status != Errored || b.RefState != RefCurrent && !b.seeksHead() {
		return
	}
	if c.whyLowered() != "" { // it must not change the result that the ref's own builds have
		return
	}
	at := slices.IndexFunc(target.Results, func(r *RefResult) bool {
		return r.Ref == c.Ref && r.Repo == c.Repo && r.Event == c.StatusEvent() && r.Workflow == c.Workflow
	})
	var previous Status
	results := slices.Clone(target.Results)
	if at >= 0 {
		if results[at].Build > b.ID {
			return
		}
		previous = results[at].Status
		results = slices.Delete(results, at, at+1)
	}
	if len(results) >= maxRefResults {
		evict := max(slices.IndexFunc(results, func(r *RefResult) bool { return r.Status == Passed }), 0)
		results = slices.Delete(results, evict, evict+1)
	}
	next := *target
	next.Results = append(results, &RefResult{
		Repo: c.Repo, Ref: c.Ref, Event: c.StatusEvent(), Workflow: c.Workflow, Build: b.ID, Status: status,
	})
	tx.putTarget(&next)
	if status != cmp.Or(previous, Passed) && target.selects(status) {
		tx.enqueueNotification(&next, &Notification{
			Seq: tx.nextNotification, To: target.Name, At: tx.now, Build: b, Previous: previous,
		})
		tx.nextNotification++
	}
}

// renameResults returns a copy of results in which the repository from has the name to.
func renameResults(results []*RefResult, from, to string) []*RefResult {
	renamed := slices.Clone(results)
	for i, old := range renamed {
		if old.Repo == from {
			r := *old
			r.Repo = to
			renamed[i] = &r
		}
	}
	return renamed
}
