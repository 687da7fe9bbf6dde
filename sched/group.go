package sched

import (
	"fmt"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// groupSlots holds each concurrency group's slots during one round: those that are occupied, and those reserved for
// queued jobs.
type groupSlots map[string]*fsm.Slots

// admit reports whether a job gets a slot in its concurrency group, and reserves the slot if so. Call it for the
// oldest job first. A job keeps its slot even if no node has room for it yet.
//
// A job reserves no slot if no node can ever run it, if it is not queued yet, or if it is waiting for a retry. An
// older commit whose earlier jobs took longer can therefore run after a newer one.
func (g groupSlots) admit(sel *selector, j *fsm.Job) bool {
	s := sel.state
	c, ok := j.Group()
	if !ok {
		return s.WorkflowWait(j) == ""
	}
	slots := g[c.Group]
	if slots == nil {
		taken := s.Slots(c.Group)
		slots = &taken
		g[c.Group] = slots
	}
	if !slots.Admits(j) || !sel.fitsSomeNode(j) {
		return false
	}
	slots.Add(j)
	return true
}

// groupReason returns the reason for a queued job that is waiting for a slot in its concurrency group. It returns
// false if the job is not waiting for one.
func groupReason(sel *selector, now time.Time, j *fsm.Job) (fsm.Reason, bool) {
	s := sel.state
	if message := s.WorkflowWait(j); message != "" {
		return fsm.Reason{Code: fsm.ReasonGroup, Message: message}, true
	}
	c, ok := j.Group()
	if !ok || !sel.fitsSomeNode(j) {
		return fsm.Reason{}, false
	}
	groups := make(groupSlots)
	for o := range s.Queued() {
		if inBackoff(o, now) {
			continue
		}
		oc, grouped := o.Group()
		if !grouped || oc.Group != c.Group {
			continue
		}
		if admitted := groups.admit(sel, o); o.ID == j.ID {
			if admitted {
				return fsm.Reason{}, false
			}
			break
		}
	}
	taken := s.Slots(c.Group)
	message := fmt.Sprintf("waiting for concurrency group %s: %d of %d slots in use by %s", c.Group, len(taken.Holders),
		c.Limit, firstJobIDs(taken.Holders))
	if older := groups[c.Group].Holders[len(taken.Holders):]; len(older) > 0 {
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
