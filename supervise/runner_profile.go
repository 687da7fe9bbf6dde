package supervise

import "github.com/codepr/narwhal/internal/workflow/runnerprofile"

// applyRunnerProfile makes the container resemble GitHub's machine, if the job asks for that. The supervisor must still
// be root. Most jobs need few parts of the profile, so a failure is only a warning.
func (r *run) applyRunnerProfile() {
	job := r.task.Workflow
	if job == nil || job.Profile == nil {
		return
	}

	env, err := runnerprofile.Apply(job.Profile, func(name string) string { return lookupEnv(r.host.env, name) })
	if err != nil {
		r.warnf("%s lacks some settings of GitHub's runners: %v", r.task.where(), err)
	}
	r.host.env = mergeEnv(r.host.env, env)
}
