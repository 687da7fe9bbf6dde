package localrun

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/worker"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

// adjustPlan fits a planned pipeline to this machine. It keeps only the selected jobs, removes their labels, caps their
// resources at the machine's capacity and resolves manual approvals.
func (r *localRun) adjustPlan(ctx context.Context, p *pipeline.Pipeline) error {
	if !p.FollowUp {
		r.printWarnings(p.Warnings)
		r.planWarnings = len(p.Warnings)
	}
	if err := r.keepSelectedWorkflow(p); err != nil {
		return err
	}
	jobs, err := r.selectAndApprove(p)
	if err != nil {
		return err
	}
	var names []string
	for i := range jobs {
		j := &jobs[i]
		explainSkips(j)
		j.Clone.Merge = false // a simulated pull request has no base commit
		if capped := minResources(j.Resources, r.capacity); capped != j.Resources {
			r.out.Notef("job %s requests %s, but this machine has only %s", j.Name, j.Resources, r.capacity)
			j.Resources = capped
		}
		if j.Reuse != nil && j.Skip == "" {
			r.out.Notef("job %s has reuse, which applies only on a cluster; narwhal run always runs it", j.Name)
		}
		j.Reuse = nil
		preventRerun(j)
		j.Labels, j.Environment = nil, "" // a local run has no environments; its secrets come from the flags
		removeCheckpoints(j)
		removeIdentity(j)
		names = append(names, j.Name)
	}
	if err := checkAllowed(jobs, r.cfg.Allow); err != nil {
		return err
	}
	p.Jobs = jobs
	r.out.SetJobs(names)
	if r.cfg.Executor != worker.Docker {
		return nil
	}
	return r.addRegistryCredentials(ctx, jobs)
}

// selectAndApprove returns the selected jobs, with their approvals resolved. All jobs of a follow-up plan are selected,
// because their placeholder or generator was.
func (r *localRun) selectAndApprove(p *pipeline.Pipeline) (jobs []pipeline.Job, err error) {
	approver, name := localApprover{job: r.cfg.Job, approved: r.cfg.Approve, followUp: p.FollowUp}, r.cfg.Job
	if p.FollowUp {
		if name = ""; len(p.Jobs) == 0 {
			return nil, nil
		}
	}
	selected, err := selectJobs(p.Jobs, name)
	if err == nil {
		var notes []string
		jobs = slices.DeleteFunc(slices.Clone(p.Jobs), func(j pipeline.Job) bool { return !selected[j.Name] })
		notes, err = approver.resolve(jobs)
		for _, note := range notes {
			r.out.Notef("%s", note)
		}
	}
	if err != nil && !p.FollowUp { // follow-up plans run concurrently
		r.badSelection = true
	}
	return jobs, err
}

// preventRerun keeps a deployment from starting twice. The cluster's rule cannot apply, because the job loses its
// environment.
func preventRerun(j *pipeline.Job) {
	if j.Environment != "" && (&fsm.Job{Spec: j, StartsOnce: true}).FailsOnNodeLoss() {
		j.OnNodeLoss = pipeline.NodeLossFail
	}
}

// removeCheckpoints keeps a job from copying its workspace. A local run has no other node, and cannot be retried.
func removeCheckpoints(j *pipeline.Job) {
	j.Steps = slices.Clone(j.Steps)
	for i := range j.Steps {
		j.Steps[i].Checkpoint = false
	}
	if j.OnNodeLoss == pipeline.NodeLossResume {
		j.OnNodeLoss = pipeline.NodeLossRerun
	}
}

func minResources(a, b pipeline.Resources) pipeline.Resources {
	return pipeline.Resources{CPU: min(a.CPU, b.CPU), Memory: min(a.Memory, b.Memory), Disk: min(a.Disk, b.Disk)}
}

// selectJobs returns the names of the job, matrix or pipeline called name, and of all jobs that it needs directly or indirectly.
// An empty name selects all jobs.
func selectJobs(jobs []pipeline.Job, name string) (map[string]bool, error) {
	byName := make(map[string]pipeline.Job, len(jobs))
	var queue, all []string
	for _, j := range jobs {
		byName[j.Name] = j
		all = append(all, j.Name)
		if name == "" || j.Name == name || j.Of == name || j.Pipeline == name || belongsTo(j.Workflow, name) {
			queue = append(queue, j.Name)
		}
	}
	if len(queue) == 0 {
		return nil, fmt.Errorf("unknown job %q; valid jobs: %s", name, strings.Join(all, ", "))
	}
	selected := make(map[string]bool)
	for len(queue) > 0 {
		next := queue[0]
		queue = queue[1:]
		if !selected[next] {
			selected[next] = true
			queue = append(queue, byName[next].Needs...)
		}
	}
	return selected, nil
}

// belongsTo reports whether name is the ID of a workflow's job, or the ID or name of a call that leads to it. job may be nil.
func belongsTo(job *jobspec.Spec, name string) bool {
	return job != nil && (strings.HasPrefix(job.Key+"/", name+"/") ||
		slices.ContainsFunc(job.Calls, func(c jobspec.Call) bool { return c.Name == name || c.Of == name }))
}

// removeIdentity makes a job take its ID tokens and its secrets in Vault from the local secrets of the same names.
func removeIdentity(j *pipeline.Job) {
	if j.Credentials == nil {
		return
	}
	local := *j.Credentials
	j.Secrets = slices.Concat(j.Secrets, slices.Sorted(maps.Keys(local.IDTokens)))
	local.IDTokens, local.Vault = nil, nil
	j.Credentials = &local
}
