package pipeline

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxTriggerName is the maximum length of a trigger's repository and ref.
const maxTriggerName = 255

// triggerJobKeys lists the keys that apply to a job with "trigger", which runs on no node.
var triggerJobKeys = []string{
	"trigger", "needs", "when", "if", "env", "matrix", "fail_fast", "allow_failure", "concurrency", "environment", "extends",
	"blocking", "auxiliary",
}

// checkTriggerJob rejects the keys that would have no effect in a job with "trigger".
func (r *reader) checkTriggerJob(all []entry) {
	if !hasEntry(all, "trigger") {
		return
	}
	for _, e := range all {
		if !slices.Contains(triggerJobKeys, e.key) {
			r.errorf(e.at, `%s is not allowed in a job with "trigger", which runs no steps; move it to another job`,
				quote(e.key))
		}
	}
}

// trigger reads a job's "trigger".
func (r *reader) trigger(n *yaml.Node) *Trigger {
	t := &Trigger{}
	all, ok := r.fields(n, "trigger", triggerSection)
	if ok {
		r.requireKeys(n, "trigger", all, triggerSection)
	}
	for _, e := range all {
		switch e.key {
		case "repo":
			t.Repo, ok = r.line(e.value, "trigger.repo", maxTriggerName)
			if ok && strings.ContainsAny(t.Repo, " :*?") {
				r.errorf(e.value, "trigger.repo: expected the name of a repository, such as acme/deploy, found %s",
					quote(t.Repo))
			}
		case "ref":
			t.Ref, _ = r.line(e.value, "trigger.ref", maxTriggerName)
		case "inputs":
			t.Inputs = r.triggerInputs(e.value)
		case "wait":
			r.boolean(&t.Wait, e.value, "trigger.wait")
		}
	}
	return t
}

func (r *reader) triggerInputs(n *yaml.Node) map[string]string {
	all, _ := r.entries(n, "trigger.inputs")
	if len(all) > maxInputs {
		r.errorf(all[maxInputs].at, "trigger.inputs: too many entries; the limit is %d", maxInputs)
		return nil
	}
	var inputs map[string]string
	for _, e := range all {
		keyPath := "trigger.inputs." + short(e.key)
		value, _ := r.scalar(e.value, keyPath, "a string, a number or a boolean")
		switch {
		case !inputNames.valid(e.key, maxJobName):
			r.errorf(e.at, "trigger.inputs: invalid name %s; use up to %d letters, digits, _ and -, "+
				"starting with a letter or _", quote(e.key), maxJobName)
		case len(value) > maxInputValue:
			r.errorf(e.value, "%s: the value is longer than %d bytes", keyPath, maxInputValue)
		default:
			inputs = overlay(inputs, map[string]string{e.key: value})
		}
	}
	return inputs
}

// withoutNodeSettings returns a trigger job without the top-level defaults for jobs that run on a node. A default
// secret, for example, could otherwise deny the job.
func withoutNodeSettings(j *Job) Job {
	return Job{
		Name: j.Name, Of: j.Of, Matrix: j.Matrix, NeedOptions: j.NeedOptions, When: j.When, Skip: j.Skip,
		Concurrency: j.Concurrency, AllowFailure: j.AllowFailure, AllowErrors: j.AllowErrors, FailFast: j.FailFast,
		Environment: j.Environment, EnvironmentURL: j.EnvironmentURL, OnNodeLoss: NodeLossRerun, Trigger: j.Trigger,
		Pipeline: j.Pipeline, Blocking: j.Blocking, Auxiliary: j.Auxiliary, Disabled: j.Disabled, Waived: j.Waived,
	}
}

// String describes the build to start.
func (t *Trigger) String() string {
	if t == nil {
		return ""
	}
	s := t.Repo + " at " + cmp.Or(t.Ref, "its default branch") + prefixed(" with ", assignments(t.Inputs))
	if t.Wait {
		s += ", wait"
	}
	return s
}
