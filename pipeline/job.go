package pipeline

import "maps"

var nodeLossPolicies = []string{string(NodeLossRerun), string(NodeLossResume), string(NodeLossFail)}

// stepDefaults holds the job settings that only serve as defaults for its steps.
type stepDefaults struct {
	shell Shell
	host  *HostAccess

	resources Resources // the operator's defaults, which "auto" restores
}

// setting applies one top-level or job-level key to job. It ignores env and when, which are read first because other
// keys depend on them.
func (r *reader) setting(job *Job, defaults *stepDefaults, e entry) {
	switch e.key {
	case "image":
		if s, ok := r.image(e.value); ok {
			job.Image = s
		}
	case "secrets":
		job.Secrets = union(job.Secrets, r.secrets(e.value))
	case "permissions", "id_tokens", "vault":
		r.credentialSetting(job, e)
	case "labels":
		job.Labels = overlay(job.Labels, r.labels(e.value))
	case "resources":
		r.resources(job, e.value, defaults.resources)
	case "timeout":
		setParsed(r, &job.Timeout, e, "timeout", "a duration", parseTimeout)
	case "retry":
		job.Retry = r.retry(e.value, true)
	case "clone":
		r.clone(&job.Clone, e.value)
	case "on_node_loss":
		if s, ok := r.keyword(e.value, "on_node_loss", nodeLossPolicies); ok {
			job.OnNodeLoss = NodeLoss(s)
			job.ExplicitRerun = job.OnNodeLoss == NodeLossRerun
		}
	case "concurrency":
		job.Concurrency = r.concurrency(e.value)
	case "environment":
		r.environment(job, e.value)
	case "priority":
		r.number(&job.Priority, e.value, "priority", -maxPriority, maxPriority)
	case "services":
		job.Services = r.services(e.value)
	case "cache":
		job.Cache = r.caches(e.value)
	case "build_cache":
		job.BuildCache = r.buildCache(e.value)
	case "artifacts":
		job.Artifacts = r.artifacts(e.value)
	case "needs":
		job.NeedOptions = r.needOptions(e.value)
	case "fail_fast":
		r.boolean(&job.FailFast, e.value, "fail_fast")
	case "blocking":
		r.boolean(&job.Blocking, e.value, "blocking")
	case "auxiliary":
		r.boolean(&job.Auxiliary, e.value, "auxiliary")
	case "trigger":
		job.Trigger = r.trigger(e.value)
	case "generate":
		job.Generate = r.generate(e.value)
	case "reuse":
		job.Reuse = r.reuse(e.value)
	case "shell":
		r.shell(&defaults.shell, e)
	default:
		r.containerSetting(&job.Container, &job.Host, e)
		defaults.host = job.Host
	}
}

// shell reads "sh" or "bash". "sh" is stored as the empty Shell.
func (r *reader) shell(to *Shell, e entry) {
	s, ok := r.keyword(e.value, "shell", []string{"sh", string(ShellBash)})
	switch {
	case ok && s == "sh":
		*to = ShellSh
	case ok:
		*to = Shell(s)
	}
}

// overlay returns base with overrides applied. It modifies neither map.
func overlay(base, overrides map[string]string) map[string]string {
	if len(base) == 0 {
		return overrides
	}
	merged := maps.Clone(base)
	maps.Copy(merged, overrides)
	return merged
}
