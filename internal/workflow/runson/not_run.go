package runson

// This file has the rules that select a job or an action instead of a label.

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
)

// Verb is the word of a rule that has no options.
type Verb string

// The verbs.
const (
	Skip Verb = "skip" // it is not run here
	Run  Verb = "run"  // the job runs although it needs one that is not run here
	Fail Verb = "fail" // a job that reaches the action is errored
)

// The prefixes of a rule's patterns.
const (
	labelSubject  = ""
	jobSubject    = "job="
	actionSubject = "uses="
)

// ForJob returns the verb for a job, or "". name has the workflow, the IDs of the calling jobs and the job's own, with
// slashes between them. A rule for a workflow or a call applies to all its jobs.
func (rules Rules) ForJob(name string) Verb {
	var names []string
	for name = strings.ToLower(name); strings.Contains(name, "/"); name = name[:strings.LastIndex(name, "/")] {
		names = append(names, name)
	}

	r, _ := rules.find(jobSubject, append(names, name)...)
	return r.verb
}

// SkipsAction reports whether a hosted action is left out instead of being an error. byDefault applies without a rule.
func (rules Rules) SkipsAction(a workflow.HostedAction, byDefault bool) bool {
	r, _ := rules.find(actionSubject, actionNames(a.Name)...)
	if r.verb == "" {
		return byDefault || a.Role == workflow.Reports
	}
	return r.verb == Skip
}

// actionNames returns an action's name and its owner, so that the pattern * matches all actions.
func actionNames(name string) []string {
	owner, _, _ := strings.Cut(name, "/")
	return []string{name, owner}
}

// setVerb completes a rule for jobs or actions.
func (r *rule) setVerb(words []string) error {
	other := Run
	if r.subject == actionSubject {
		other = Fail
	}

	r.verb = Verb(strings.Join(words, " "))
	if r.verb != Skip && r.verb != other {
		return fmt.Errorf("end it with %s or %s", Skip, other)
	}
	if r.subject == jobSubject {
		return nil
	}

	hosted := workflow.HostedNames()
	for _, pattern := range r.patterns {
		if !slices.ContainsFunc(hosted, func(name string) bool { return matchesAny(pattern, actionNames(name)) }) {
			return fmt.Errorf("%.60q matches none of %s", pattern, strings.Join(hosted, ", "))
		}
	}
	return nil
}

func matchesAny(pattern string, names []string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		ok, _ := path.Match(pattern, name) // Parse has checked the pattern
		return ok
	})
}
