package fsm

import (
	"iter"
	"slices"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

// Dependencies yields the jobs that must end before j starts: those that it needs, and the dependencies of any of them
// that was skipped or canceled.
func (s *State) Dependencies(j *Job) iter.Seq[*Job] { return dependencies(s.jobs.Get, j, s.version) }

// dependencies is State.Dependencies. It yields the direct dependencies first. While a plan is being added, it yields
// nil for a job that is not stored yet.
func dependencies(get jobLookup, j *Job, version uint) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		var seen seqSet
		for _, seq := range j.Needs {
			seen.add(seq)
		}
		queue := slices.Clip(j.Needs)
		for i := 0; i < len(queue); i++ {
			need, _ := get(JobID{Build: j.ID.Build, Seq: queue[i]}.key())
			if !yield(need) {
				return
			}
			if need == nil || !need.passesOnNeeds(version) {
				continue
			}
			for _, seq := range need.Needs {
				if seen.add(seq) {
					queue = append(queue, seq)
				}
			}
		}
	}
}

// visibleNeeds yields the dependencies that have a result for the expressions of j. Only a job's condition, which a
// follow-up plan job evaluates, sees indirect ones.
func (s *State) visibleNeeds(j *Job) iter.Seq[*Job] {
	return func(yield func(*Job) bool) {
		findDependency(s.jobs.Get, j, func(need *Job) (stop bool) {
			if !j.IsFollowUp() && !j.needs(need.ID.Seq) { // the direct ones come first
				return true
			}
			return need.Spec != nil && need.Status.Terminal() && need.needsResult() != "" && !yield(need)
		})
	}
}

// findDependency returns a direct or indirect dependency of j that matches, or nil. A job in between may have passed.
func findDependency(get jobLookup, j *Job, match func(*Job) bool) *Job {
	var seen seqSet
	for queue := []*Job{j}; len(queue) > 0; queue = queue[1:] {
		for _, seq := range queue[0].Needs {
			if !seen.add(seq) {
				continue
			}
			need, ok := get(JobID{Build: j.ID.Build, Seq: seq}.key())
			if !ok {
				continue
			}
			if match(need) {
				return need
			}
			queue = append(queue, need)
		}
	}
	return nil
}

// passesOnNeeds reports whether the dependents of j also depend on the jobs that j needs. A skipped or canceled job can
// end before those jobs do, and its status says nothing about their results. In a workflow, the status functions
// describe all indirect dependencies.
func (j *Job) passesOnNeeds(version uint) bool {
	return version >= stateversion.Outcomes && (j.Status == Skipped || j.Status == Canceled || j.workflow() != nil)
}

// dependents returns the jobs that have j among their dependencies, in order. jobs are the stored jobs of its build.
func dependents(jobs []*Job, j *Job, version uint) (list []*Job) {
	passedOnBy := make(map[uint32][]uint32)
	for _, other := range jobs {
		if other.passesOnNeeds(version) {
			for _, seq := range other.Needs {
				passedOnBy[seq] = append(passedOnBy[seq], other.ID.Seq)
			}
		}
	}
	var reached seqSet
	for queue := []uint32{j.ID.Seq}; len(queue) > 0; queue = queue[1:] {
		if reached.add(queue[0]) {
			queue = append(queue, passedOnBy[queue[0]]...)
		}
	}
	for _, other := range jobs {
		if slices.ContainsFunc(other.Needs, reached.has) {
			list = append(list, other)
		}
	}
	return list
}

// seqSet is a set of the jobs of one build, by Seq.
type seqSet []bool

func (s *seqSet) has(seq uint32) bool { return int(seq) < len(*s) && (*s)[seq] }

// add adds a job, and reports whether it was missing.
func (s *seqSet) add(seq uint32) bool {
	if s.has(seq) {
		return false
	}
	if missing := int(seq) + 1 - len(*s); missing > 0 {
		*s = append(*s, make([]bool, missing)...)
	}
	(*s)[seq] = true
	return true
}
