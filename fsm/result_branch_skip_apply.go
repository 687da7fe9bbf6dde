package fsm

// This file keeps the failure of a job that a later push leaves out, although another push can run it. A condition, a
// dynamic matrix or a generator may select jobs by the changed files, so their choice says nothing about the failure.

import (
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// leavesOut reports whether the push that has u.jobs has not run the job of a failure, and a later push can.
func (u branchUpdate) leavesOut(r *rerun) bool {
	if !r.Result.hasFailed() || r.Result.Job.Seq == 0 || len(u.Plans) == 0 || len(u.jobs) == 0 {
		return false
	}

	name := r.Result.Name
	switch j := closestJob(u.jobs[1:], name); {
	case u.omitsCombination(name, j):
		return u.isForPushes(r)
	case j == nil:
		return u.startsNoWorkflow(r) || u.skipsRenamed(r)
	case u.isDisabled(j):
		return false
	case j.Status == Skipped:
		return true
	case j.recordName() == name:
		return j.unreleased() && u.mayYetBeSkipped(j)
	case j.Status != Passed: // it has not added its jobs
		return true
	case j.IsFollowUp() && plansGeneratedFile(j.Placeholder):
		return u.isForPushes(r)
	}
	return u.skipsRenamed(r)
}

// isForPushes reports whether a push has had the job of r. Otherwise only other events may generate it.
func (u branchUpdate) isForPushes(r *rerun) bool {
	entry := u.job(r.Result.Name)
	return r.Result.Event == EventPush || entry != nil && entry.Added != 0
}

// startsNoWorkflow reports whether r is of a workflow, and a job's token has made the push.
func (u branchUpdate) startsNoWorkflow(r *rerun) bool {
	hasWorkflow := slices.ContainsFunc(u.jobs, func(j *Job) bool { return j.workflow() != nil })
	return r.Result.File != "" && !hasWorkflow && u.tx.SentByApp(&u.tx.buildOf(u.jobs[0]).Commit)
}

// closestJob returns the job with a recordName, or else the innermost one that stands for it, or nil. The copies of a
// parallel job stand for each other, because their number can change.
func closestJob(jobs []*Job, name string) (closest *Job) {
	if j := jobNamed(jobs, name); j != nil {
		return j
	}

	unsharded := withoutShard(strings.TrimPrefix(name, followUpName("")))
	for _, j := range jobs {
		own := j.declared().Name
		isCopy := j.workflow() == nil && withoutShard(own) == unsharded
		if (isCopy || j.standsFor(name)) && (closest == nil || len(own) >= len(closest.declared().Name)) {
			closest = j
		}
	}
	return closest
}

var shardSuffix = lazyregexp.New(`(, | \()\d+/\d+\)$`)

// withoutShard returns the name of a job without "parallel", such as "test (a)" for "test (a, 1/2)".
func withoutShard(name string) string {
	switch suffix := shardSuffix.FindString(name); {
	case suffix == "":
		return name
	case suffix[0] == ',':
		return strings.TrimSuffix(name, suffix) + ")"
	default:
		return strings.TrimSuffix(name, suffix)
	}
}

// omitsCombination reports whether a name is of a dynamic matrix that has no such combination in this push. closest is
// the result of closestJob.
func (u branchUpdate) omitsCombination(name string, closest *Job) bool {
	name = strings.TrimPrefix(name, followUpName(""))
	isIn := func(matrix string) bool { return strings.HasPrefix(name, matrix+" (") }
	if closest != nil && closest.workflow() == nil {
		isExpanded := closest.IsFollowUp() && closest.Status == Passed // a static matrix has a placeholder for each job
		return isExpanded && isIn(closest.Placeholder.Name) && !u.isDisabled(closest)
	}

	hasCall := func(matrix string) bool {
		isOwn := func(c jobspec.Call) bool { return c.Of == matrix && strings.HasPrefix(name, c.Name+"/") }
		return slices.ContainsFunc(u.jobs, func(j *Job) bool {
			return j.workflow() != nil && slices.ContainsFunc(j.workflow().Calls, isOwn)
		})
	}
	lacksCall := func(c jobspec.Call) bool { return c.DynamicMatrix && isIn(c.Of) && !hasCall(c.Of) }

	i := slices.IndexFunc(u.jobs, func(j *Job) bool {
		w := j.workflow()
		return w != nil && (w.DynamicMatrix && isIn(j.Spec.Of) || slices.ContainsFunc(w.Calls, lacksCall)) && !u.isDisabled(j)
	})
	return i >= 0 && jobNamed(u.jobs, name) == nil
}

// mayYetBeSkipped reports whether j, which has not started, is or needs a job that is skipped or not decided yet.
func (u branchUpdate) mayYetBeSkipped(j *Job) bool {
	return u.isOrNeeds(j, func(j *Job) bool {
		return j.Spec.Deferred != nil && j.Status != Skipped || j.Status == Skipped && j.workflow() != nil && !u.isDisabled(j)
	})
}

// isDisabled reports whether no push to the branch runs j while its dependencies pass.
func (u branchUpdate) isDisabled(j *Job) bool {
	known := make(map[uint32]bool)

	var isDisabled func(j *Job) bool
	isDisabled = func(j *Job) bool {
		if disabled, ok := known[j.ID.Seq]; ok || j.ID.Seq == 0 {
			return disabled
		}

		spec := j.declared().Spec
		disabled := spec.Disabled || spec.Changes.Unchecked || spec.Workflow != nil && j.leftToForge()
		disabled = disabled || isDisabled(u.jobs[j.Parent]) || slices.ContainsFunc(u.requiredNeeds(j), func(matrix []*Job) bool {
			return !slices.ContainsFunc(matrix, func(need *Job) bool { return !isDisabled(need) })
		})

		known[j.ID.Seq] = disabled
		return disabled
	}
	return isDisabled(j)
}

// requiredNeeds returns the direct dependencies whose skip also skips a job of narwhal.yml, with one entry for a whole matrix.
// The plan of a workflow has applied those to Disabled.
func (u branchUpdate) requiredNeeds(j *Job) (matrices [][]*Job) {
	spec := j.declared().Spec
	if spec.Workflow != nil {
		return nil
	}

	needsSuccess := spec.When.On == pipeline.OnSuccess && spec.Skip == "" // a skipped job lacks its status functions
	index := make(map[string]int)
	for _, need := range u.needsOf(j) {
		needed := need.declared().Spec
		isRequired := needsSuccess && !spec.NeedOf(needed).Optional || j.conditionRequires(need)
		if !isRequired || need.IsFollowUp() && need.Status == Passed {
			continue
		}

		i, ok := index[needed.DeclaredName()]
		if !ok {
			i = len(matrices)
			index[needed.DeclaredName()] = i
			matrices = append(matrices, nil)
		}
		matrices[i] = append(matrices[i], need)
	}
	return matrices
}

// skipsRenamed reports whether the push has skipped or canceled a job that was added since a failure, has not run since, and
// may have the step that failed. Another new job with that step proves nothing, because the same command can test other files.
func (u branchUpdate) skipsRenamed(r *rerun) bool {
	if !r.isOfPush() || r.Refused { // an invalid workflow has only a job that stands for the file
		return false
	}

	return slices.ContainsFunc(u.jobsAddedSince(r), func(j *Job) bool {
		entry, isPlaceholder := u.job(j.recordName()), j.declared().Spec.Deferred != nil
		hasRun := entry != nil && r.At.precedes(entry.Ran)

		isLeftOut := j.Status == Skipped || j.Status == Canceled && !j.unreleased()
		isOpen := isLeftOut && !hasRun || j.Status != Passed && isPlaceholder
		return isOpen && j.mayHaveStep(r.Step) && !u.isDisabled(j)
	})
}

// jobsAddedSince returns the jobs that the files have gained since a failure.
func (u branchUpdate) jobsAddedSince(r *rerun) []*Job {
	earlier := collect(&u.tx.jobs, r.Result.Job.Build.key())
	return slices.DeleteFunc(slices.Clone(u.jobs[1:]), func(j *Job) bool {
		return u.addedIn(j) <= r.At.Build || hasDeclaration(earlier, u.firstPlanned(j))
	})
}

// addedIn returns the first push that is known to have j. The record lacks j until its plan job has ended, and once a later
// push has removed it.
func (u branchUpdate) addedIn(j *Job) BuildID {
	if entry := u.job(u.firstPlanned(j).recordName()); entry != nil {
		return entry.Added
	}
	return u.tx.positionOf(u.tx.buildOf(j)).Build
}

// hasDeclaration reports whether the jobs of another build include j, or a job of its matrix or call.
func hasDeclaration(jobs []*Job, j *Job) bool {
	return slices.ContainsFunc(jobs, func(other *Job) bool { return j.standsFor(other.recordName()) })
}

// hasPassedSince reports whether a job has passed in a later push. The record lacks it if a still later one has omitted it.
func (u branchUpdate) hasPassedSince(name string) bool {
	return slices.ContainsFunc(u.tx.pushesOf(&u.build.Commit), func(push *Build) bool {
		if push.ID <= u.at.Build {
			return false
		}

		j := jobNamed(collect(&u.tx.jobs, push.ID.key()), name)
		return j != nil && j.Status == Passed && !j.SkipsAllSteps()
	})
}
