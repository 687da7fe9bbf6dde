package fsm

// This file has the rules for a build with several pipelines; see pipeline.Job.Pipeline.

// pipeline returns the name of the job's pipeline, or "" if the build has a single pipeline file.
func (j *Job) pipeline() string {
	if j.Spec == nil {
		return ""
	}
	return j.Spec.Pipeline
}

// hasPipelines reports whether a planned build comes from a directory of pipelines.
func (tx *txn) hasPipelines(b *Build) bool {
	j, ok := tx.jobs.Get(JobID{Build: b.ID, Seq: 1}.key())
	return ok && j.pipeline() != ""
}

// pipelineGroups returns a status group for each pipeline of a build. Like the build's verdict, a group leaves out the
// jobs that are behind an approval, so it can be empty. It also leaves out the plan jobs that have added jobs.
func pipelineGroups(jobs []*Job, unapproved func(*Job) bool) (groups []statusGroup) {
	index, replaced := make(map[string]int), make([]bool, len(jobs))
	for _, j := range jobs {
		replaced[j.Parent] = jobs[j.Parent].IsFollowUp()
	}
	for _, j := range jobs {
		name := j.pipeline()
		if name == "" || j.workflow() != nil {
			continue
		}
		if _, ok := index[name]; !ok {
			index[name], groups = len(groups), append(groups, statusGroup{name: name, matrix: true, pipeline: true})
		}
		if g := &groups[index[name]]; !unapproved(j) && !replaced[j.ID.Seq] {
			g.jobs = append(g.jobs, j)
		}
	}
	return groups
}

// replacePipeline cancels the open jobs of j's pipeline in favor of a newer build. The other pipelines continue,
// because the newer build may skip them.
func (tx *txn) replacePipeline(j *Job, by BuildID) {
	for seq := range tx.buildOf(j).Jobs {
		other, ok := tx.jobs.Get(JobID{Build: j.ID.Build, Seq: seq}.key())
		if ok && other.pipeline() == j.pipeline() && !other.Status.Terminal() {
			tx.replaceJob(other, by)
		}
	}
}
