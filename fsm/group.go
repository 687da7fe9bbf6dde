package fsm

import (
	"encoding/binary"
	"iter"
	"slices"

	"github.com/codepr/narwhal/fsm/internal/radix"
	"github.com/codepr/narwhal/pipeline"
)

// Group returns the job's concurrency group. ok is false if it has none.
func (j *Job) Group() (c *pipeline.Concurrency, ok bool) {
	if j.Spec == nil || j.Spec.Concurrency == nil {
		return nil, false
	}
	return j.Spec.Concurrency, true
}

// Slots tracks the occupied slots of a concurrency group, either in the state or during a round of placement.
type Slots struct {
	Holders []JobID   // one per slot: a placed job, or the first open job of a build that holds a slot
	builds  []BuildID // the builds that hold a build-level slot
}

// Admits reports whether j, which must belong to the group, can be placed without exceeding the limit.
func (s *Slots) Admits(j *Job) bool {
	c, _ := j.Group()
	return len(s.Holders) < c.Limit || s.shares(j)
}

// Add records that j has been placed.
func (s *Slots) Add(j *Job) {
	if s.shares(j) {
		return
	}
	s.Holders = append(s.Holders, j.ID)
	if c, _ := j.Group(); c.PerBuild {
		s.builds = append(s.builds, j.ID.Build)
	}
}

// shares reports whether j's build already holds a slot for all of its jobs.
func (s *Slots) shares(j *Job) bool {
	c, _ := j.Group()
	return c.PerBuild && slices.Contains(s.builds, j.ID.Build)
}

// Slots returns the occupied slots of a concurrency group.
func (s *State) Slots(group string) Slots {
	return slots(s.groups.Root(), group, s.builds.Get)
}

// slots computes the occupied slots from a group's open jobs. A build holds a build-level slot from the first
// placement of one of its jobs in the group until none is open or the build only awaits approval.
func slots(groups *radix.Node[*Job], group string, build func([]byte) (*Build, bool)) Slots {
	var s Slots
	var noSlot BuildID // the last build found to hold no slot; a build's jobs are adjacent
	for j := range inGroup(groups, group) {
		c, _ := j.Group()
		switch {
		case !c.PerBuild:
			if j.Status.Placed() {
				s.Holders = append(s.Holders, j.ID)
			}
		case j.ID.Build == noSlot, slices.Contains(s.builds, j.ID.Build):
		default:
			if b, ok := build(j.ID.Build.key()); ok && slices.Contains(b.Entered, group) {
				s.Holders, s.builds = append(s.Holders, j.ID), append(s.builds, j.ID.Build)
			} else {
				noSlot = j.ID.Build
			}
		}
	}
	return s
}

// Group yields the open jobs of a concurrency group, the oldest build's first.
func (s *State) Group(group string) iter.Seq[*Job] { return inGroup(s.groups.Root(), group) }

func inGroup(groups *radix.Node[*Job], group string) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		it := groups.Iterator()
		it.SeekPrefix(groupPrefix(group))
		eachJob(it, yield)
	}
}

// groupKey returns a job's key in the group index. The name can contain any byte, so it is prefixed with its length.
func groupKey(group string, id JobID) []byte { return append(groupPrefix(group), id.key()...) }

func groupPrefix(group string) []byte {
	k := binary.BigEndian.AppendUint32(make([]byte, 0, 4+len(group)+12), uint32(len(group)))
	return append(k, group...)
}
