package condition

import "slices"

// Job is a job of a system in which conditions remove jobs from a build, together with their dependencies.
type Job struct {
	Name string
	// Success and Failure are the builds in which the job runs after success, and after a failure.
	Success, Failure Set
	Needs            []*Job
}

// Builds returns the builds that have the job.
func (j *Job) Builds() Set { return j.Success.Or(j.Failure) }

// OnlySuccess returns the builds in which the job requires its dependencies to pass.
func (j *Job) OnlySuccess() Set { return j.Success.And(j.Failure.Not()) }

// OnlyFailure returns the builds in which the job requires a failure.
func (j *Job) OnlyFailure() Set { return j.Failure.And(j.Success.Not()) }

// Ancestors returns the direct and indirect dependencies.
func (j *Job) Ancestors() []*Job {
	all, seen := []*Job{j}, map[*Job]bool{j: true}
	for i := 0; i < len(all); i++ {
		for _, need := range all[i].Needs {
			if !seen[need] {
				all, seen[need] = append(all, need), true
			}
		}
	}
	return all[1:]
}

// Inherited returns a job whose failure stops j only in narwhal, where j inherits the dependencies of a skipped
// optional dependency. It returns nil if there is none, because j depends on each of them in another way too.
func (j *Job) Inherited(optional *Job) *Job {
	absent := j.OnlySuccess().And(optional.Builds().Not())
	todo := slices.Clone(optional.Needs)
	for i := 0; i < len(todo) && !absent.IsEmpty(); i++ {
		other := todo[i]
		if !absent.And(other.Builds()).Within(j.requires(other, map[*Job]Set{})) {
			return other
		}
		for _, need := range other.Needs {
			if !slices.Contains(todo, need) && !absent.Within(other.Builds()) {
				todo = append(todo, need)
			}
		}
	}
	return nil
}

// requires returns the builds in which the dependencies of j pass only if other has not failed.
func (j *Job) requires(other *Job, known map[*Job]Set) Set {
	if slices.Contains(j.Needs, other) {
		return All()
	}
	builds, ok := known[j]
	if ok {
		return builds
	}
	known[j] = builds // ends a cycle
	for _, need := range j.Needs {
		if through := need.requires(other, known); !through.IsEmpty() {
			builds = builds.Or(need.OnlySuccess().And(through))
		}
	}
	known[j] = builds
	return builds
}
