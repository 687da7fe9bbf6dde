package plan

// This file keeps a workflow that starts only for postponed or failed jobs from repeating its other jobs. Any of
// those may publish.

import (
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

const noChange = "no change applies to it"

// repeatedJobs returns the jobs outside the chain of each due job, the deployments outside that of each due deployment,
// and their dependents.
func (p *planner) repeatedJobs(w *workflow.Workflow) map[string]bool {
	if !slices.ContainsFunc(w.Jobs, func(j workflow.Job) bool { return p.isDue(w, j.ID) }) {
		return nil
	}

	var due, dueDeployments, deployments []string
	needs, dependents := edgesOf(w)
	for _, j := range w.Jobs {
		switch isDue, deploys := p.isDue(w, j.ID), p.mayDeploy(&j); {
		case isDue && deploys:
			dueDeployments = append(dueDeployments, j.ID)
		case isDue:
			due = append(due, j.ID)
		case deploys:
			deployments = append(deployments, j.ID)
		}
	}

	withoutChains := func(ids, of []string) []string {
		chains := slices.Concat(reachable(of, needs), reachable(of, dependents))
		return slices.DeleteFunc(ids, func(id string) bool { return slices.Contains(chains, id) })
	}
	deployments = withoutChains(deployments, dueDeployments)
	followers := withoutChains(reachable(deployments, dependents), slices.Concat(due, dueDeployments))

	repeated := p.jobsOutsideChains(w, slices.Concat(due, dueDeployments))
	for _, id := range slices.Concat(deployments, followers) {
		repeated[id] = true
	}
	return repeated
}

// startsForEarlierChanges reports whether a started workflow is of a push whose own changes do not match.
func (p *planner) startsForEarlierChanges(w *workflow.Workflow) (bool, error) {
	if p.input.Changed == nil || p.input.Work.Commit.Event != fsm.EventPush {
		return false, nil
	}

	own, err := event.Match(w, p.input.Work, p.input.Changed)
	return err == nil && own.Skip != "", err
}

// settledJobs returns the jobs of such a workflow that are outside the chain of each job that has yet to pass. A job that
// stays postponed needs no chain, and keeps its changes.
func (p *planner) settledJobs(w *workflow.Workflow) map[string]bool {
	var pending, postponed []string
	for _, j := range w.Jobs {
		switch c := p.pendingOf(w, j.ID); {
		case c.Postponed && !c.Rerun && p.staysPostponed(w, j.ID):
			postponed = append(postponed, j.ID)
		case !p.isSettled(w, j.ID):
			pending = append(pending, j.ID)
		}
	}

	settled := p.jobsOutsideChains(w, pending)
	for _, id := range postponed {
		delete(settled, id)
	}
	return settled
}

// jobsOutsideChains returns the jobs that need not run for the given ones. The chain of a job has its dependents, which may
// clean up after it, all that those need, the handlers of their failures, and the jobs that always follow their deployments.
func (p *planner) jobsOutsideChains(w *workflow.Workflow, ids []string) map[string]bool {
	needs, dependents := edgesOf(w)
	chains := reachable(reachable(ids, dependents), needs)
	isInChain := func(id string) bool { return slices.Contains(chains, id) }
	isDeploymentInChain := func(id string) bool { return isInChain(id) && p.mayDeploy(w.Job(id)) }

	p.setBase(p.identify(baseOf(w, nil)))
	outside := make(map[string]bool)
	for _, j := range w.Jobs {
		d := p.declare(level{}, w, &j)
		runsIf, _ := d.runsIf()
		reports := runsIf&jobspec.Failed != 0 && !p.mayDeploy(&j) && slices.ContainsFunc(j.Needs, isDeploymentInChain)
		isHandler := d.onlyHandles() && slices.ContainsFunc(j.Needs, isInChain)

		// A test of a result could take a dependency that the plan skips for one that has failed.
		mayMisread := runsIf&jobspec.Skipped != 0 && slices.ContainsFunc(j.Needs, func(id string) bool { return !isInChain(id) })
		if !isInChain(j.ID) && (mayMisread || !isHandler && !reports) {
			outside[j.ID] = true
		}
	}
	return outside
}

// onlyHandles reports whether the job's condition is false in any push if its dependencies pass.
func (d *decl) onlyHandles() bool {
	isDisabled := make(map[string]bool)
	for _, need := range d.job.Needs {
		isDisabled[need] = false
	}
	return d.scope.Disables(d.job.If, expr.Job{Needs: isDisabled, IsFixed: func(expr.Reference) bool { return false }})
}

// isRepeated reports whether the declaration is skipped because of repeatedJobs or settledJobs. A dormant failure may be
// of a called job that the push has removed, so a call then lists its jobs, and each of those is skipped.
func (d *decl) isRepeated() bool {
	id, _, _ := strings.Cut(d.level.Key+d.job.ID, "/")
	if !d.repeated[id] {
		return false
	}

	listsJobs := d.hasFailure() && strings.HasPrefix(d.job.Uses, "./") && !d.planReferences().Reads("needs")
	return !listsJobs
}

// isSettled reports whether the branch has a record of a job, and none of its matrix or call has pending changes.
// Those of an invalid file count for all jobs.
func (p *planner) isSettled(w *workflow.Workflow, id string) (isRecorded bool) {
	for name, c := range p.input.Work.Pending {
		other, isOwn := p.jobID(name)
		if !isOwn {
			continue
		}

		if isPending(c) && (other == id || standsForFile(w, other)) {
			return false
		}
		isRecorded = isRecorded || other == id
	}
	return isRecorded
}

// standsForFile reports whether id is that of the job which w had while it was invalid.
func standsForFile(w *workflow.Workflow, id string) bool {
	return id == invalidFileID && w.Job(id) == nil
}

func isPending(c pipeline.Changes) bool { return len(c.Paths) > 0 || c.All || c.Rerun || c.Postponed }

// settledCombinations reports for each recorded combination of such a workflow whether it can be skipped. A later job may
// need the artifacts of all combinations, so a matrix with dependents runs again unless it deploys, and those have passed
// and do not deploy. A matrix that does not deploy also runs again if it follows the job that has yet to pass.
func (p *planner) settledCombinations(w *workflow.Workflow) map[string]bool {
	needs, dependents := edgesOf(w)
	isOpen := func(id string) bool { return !p.isSettled(w, id) }
	deploys := func(id string) bool { return p.mayDeploy(w.Job(id)) }
	needsAll := func(id string) bool { return deploys(id) || isOpen(id) }

	settled := make(map[string]bool)
	for name, c := range p.input.Work.Pending {
		id, isOwn := p.jobID(name)
		if !isOwn {
			continue
		}
		if standsForFile(w, id) && isPending(c) {
			return nil
		}

		combination := p.combinationOf(name, id)
		if combination == "" || w.Job(id) == nil {
			continue
		}

		isSettled, isKnown := settled[combination]
		if !isKnown {
			later := reachable(dependents[id], dependents)
			follows := !isOpen(id) || slices.ContainsFunc(reachable(needs[id], needs), isOpen)
			isSettled = len(later) == 0 && !follows || deploys(id) && !slices.ContainsFunc(later, needsAll)
		}
		settled[combination] = isSettled && !isPending(c)
	}
	return settled
}

// combinationOf returns the name of the combination of the entry id that a job is or is called by, or "".
func (p *planner) combinationOf(name, id string) string {
	if !strings.HasPrefix(name, p.pipeline+"/"+id+" (") {
		return ""
	}

	if call, _, ok := strings.Cut(name, ")/"); ok {
		return call + ")"
	}
	return name
}

// skipIfDeployed returns the instance as a skipped job, if it is among the settledCombinations.
func (in *instance) skipIfDeployed() (job pipeline.Job, ok bool) {
	if in.trial || !in.deployed[in.level.Name+in.job.ID+in.suffix] {
		return job, false
	}

	job, _ = in.header() // a skipped job has no errors
	job.Skip = noChange
	job.Workflow.RunsIf = 0
	return job, true
}

// edgesOf returns the direct dependencies and dependents of each job.
func edgesOf(w *workflow.Workflow) (needs, dependents map[string][]string) {
	needs = make(map[string][]string)
	dependents = make(map[string][]string)
	for _, j := range w.Jobs {
		needs[j.ID] = j.Needs
		for _, need := range j.Needs {
			dependents[need] = append(dependents[need], j.ID)
		}
	}
	return needs, dependents
}

// mayDeploy reports whether a job has an environment, or calls a workflow that may have one.
func (p *planner) mayDeploy(j *workflow.Job) bool {
	isCandidate := func(j workflow.Job) bool { return !j.Environment.IsNull() || j.Uses != "" }
	if !strings.HasPrefix(j.Uses, "./") {
		return isCandidate(*j)
	}

	data, err := p.input.Tree.ReadFile(path.Clean(j.Uses))
	if err != nil {
		return true
	}
	called, errs := workflow.Read(j.Uses, data)
	return len(errs) > 0 || slices.ContainsFunc(called.Jobs, isCandidate)
}

// reachable returns from, and all jobs to which edges lead from there.
func reachable(from []string, edges map[string][]string) []string {
	all := slices.Clone(from)
	for i := 0; i < len(all); i++ {
		for _, id := range edges[all[i]] {
			if !slices.Contains(all, id) {
				all = append(all, id)
			}
		}
	}
	return all
}
