package sched

import (
	"fmt"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// groupSlots holds the concurrency groups during one round. The zero value is ready to use.
type groupSlots struct {
	slots    map[string]*fsm.Slots   // those that are occupied, and those reserved for queued jobs
	admitted map[fileKind][]*fsm.Job // the queued jobs that have a group and may start
}

// fileKind identifies either the workflows of a repository, or its pipeline files.
type fileKind struct {
	repo      string
	workflows bool
}

// admit reports whether a job gets a slot in its concurrency group, and reserves the slot if so. Call it for the
// oldest job first. A job keeps its slot even if no node has room for it yet.
//
// A job reserves no slot if no node can ever run it, if it is not queued yet, or if it is waiting for a retry. An
// older commit whose earlier jobs took longer can therefore run after a newer one.
func (g *groupSlots) admit(sel *selector, j *fsm.Job) bool {
	if orderWait(sel.state, j) != "" {
		return false
	}

	s := sel.state
	c, takesSlot := j.Group()
	switch {
	case !takesSlot && (j.Spec == nil || j.Spec.Workflow == nil):
		return true
	case s.WorkflowWait(j) != "":
		return false
	case !hasGroup(j):
		return true
	case g.ahead(s, j) != nil:
		return false
	case !sel.fitsSomeNode(j):
		return !takesSlot
	}

	if g.slots == nil {
		g.slots = make(map[string]*fsm.Slots)
		g.admitted = make(map[fileKind][]*fsm.Job)
	}
	if takesSlot {
		if g.slots[c.Group] == nil {
			g.slots[c.Group] = new(s.Slots(c.Group))
		}
		if !g.slots[c.Group].Admits(j) {
			return false
		}
		g.slots[c.Group].Add(j)
	}

	kind := fileKind{j.Repo, j.Spec.Workflow != nil}
	g.admitted[kind] = append(g.admitted[kind], j)
	return true
}

func hasGroup(j *fsm.Job) bool {
	return j.Spec != nil && (j.Spec.Concurrency != nil || j.Spec.Workflow != nil && len(j.Spec.Workflow.Groups) > 0)
}

// ahead returns an admitted job of the other kind of file that is about to take a group of j, or nil.
func (g *groupSlots) ahead(s *fsm.State, j *fsm.Job) *fsm.Job {
	for _, other := range g.admitted[fileKind{j.Repo, j.Spec.Workflow == nil}] {
		if s.SharesGroup(other, j) {
			return other
		}
	}
	return nil
}

// groupReason returns the reason for a queued job that is waiting for a slot in its concurrency group. It returns
// false if the job is not waiting for one.
func groupReason(sel *selector, now time.Time, j *fsm.Job) (fsm.Reason, bool) {
	s := sel.state
	if message := s.WorkflowWait(j); message != "" {
		return fsm.Reason{Code: fsm.ReasonGroup, Message: message}, true
	}
	if !hasGroup(j) || !sel.fitsSomeNode(j) {
		return fsm.Reason{}, false
	}

	var groups groupSlots
	for o := range s.Queued() {
		if o.ID == j.ID {
			break
		}
		competes := hasGroup(o) && (o.Spec.Workflow == nil || j.Spec.Workflow == nil) // claims order two workflows
		if competes && !inBackoff(o, now) && s.SharesGroup(o, j) {
			groups.admit(sel, o)
		}
	}
	if other := groups.ahead(s, j); other != nil {
		message := "waiting for its concurrency group: queued behind " + other.ID.String()
		return fsm.Reason{Code: fsm.ReasonGroup, Message: message}, true
	}
	if groups.admit(sel, j) {
		return fsm.Reason{}, false
	}

	c, _ := j.Group()
	taken := s.Slots(c.Group)
	message := fmt.Sprintf("waiting for concurrency group %s: %d of %d slots in use by %s", c.Group, len(taken.Holders),
		c.Limit, firstJobIDs(taken.Holders))
	if older := groups.slots[c.Group].Holders[len(taken.Holders):]; len(older) > 0 {
		message = fmt.Sprintf("waiting for concurrency group %s: %d of %d slots in use, queued behind %s", c.Group,
			len(taken.Holders), c.Limit, firstJobIDs(older))
	}
	return fsm.Reason{Code: fsm.ReasonGroup, Message: message}, true
}

// firstJobIDs formats up to three job IDs, followed by an ellipsis if there are more.
func firstJobIDs(ids []fsm.JobID) string {
	var names []string
	for i, id := range ids {
		if i == 3 {
			names = append(names, "…")
			break
		}
		names = append(names, id.String())
	}
	return strings.Join(names, " ")
}
