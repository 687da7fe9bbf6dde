package outcomes

// This file adds the jobs that are not run here to the workflow model. It imports no code of narwhal.

import (
	"fmt"
	"slices"
	"strings"
)

// The values of workflowJob.Here.
const (
	hereWindows = "windows" // it has a Windows runner
	hereSkip    = "skip"    // a rule leaves it out
	hereRun     = "run"     // a rule runs it regardless
)

func (j *workflowJob) isLeftOut() bool { return j.Here == hereWindows || j.Here == hereSkip }

// limitNotRun removes the combinations that the model leaves out. A call has the rule "run", which covers its jobs. So
// has a job whose condition reads a need, because narwhal refuses it without evaluating that.
func (j *workflowJob) limitNotRun(called, first bool) {
	if j.Jobs != nil || j.conditionReadsNeed() || called && (first || j.Here == "") {
		j.Here = hereRun
	}
	if j.isLeftOut() {
		j.Environment = ""
		j.ContinueOnError = false
	}
}

// runsOnRules returns the scenario's value of the setting runs-on.
func (s *workflowScenario) runsOnRules() string {
	rules := "macos* skip"
	var add func(prefix string, jobs []workflowJob)
	add = func(prefix string, jobs []workflowJob) {
		for _, j := range jobs {
			add(prefix+"/"+j.Name, j.Jobs)
			if j.Here == hereSkip || j.Here == hereRun && !strings.Contains(prefix, "/") {
				rules += fmt.Sprintf("; job=%s/%s %s", prefix, j.Name, j.Here)
			}
		}
	}

	for _, w := range s.Workflows {
		add(w.Name, validJobs(w.Jobs, false))
	}
	return rules
}

// hasUnknownResult reports whether the entry, or a job that it calls, was not run here.
func (e *entry) hasUnknownResult() bool {
	return e.notRun || slices.ContainsFunc(e.units, func(u *unit) bool {
		return slices.ContainsFunc(u.entries, (*entry).hasUnknownResult)
	})
}

// lacksResult reports whether the entry needs an unknown result, directly or through skipped or refused jobs.
func (e *entry) lacksResult() bool {
	return e.def.Here != hereRun && slices.ContainsFunc(e.needs, func(need *entry) bool {
		return need.hasUnknownResult() || (need.ended == resultSkipped || need.refused) && need.lacksResult()
	})
}

// isRefused reports whether the entry has no rule, and would run after some value of a result that it lacks.
func (e *entry) isRefused(runs bool) bool {
	condition := conditions[e.def.If]
	cancelled := e.anyAncestor(func(a *entry) bool { return a.result() == resultCanceled })
	runsAfterFailure := condition != nil && !e.in.isCanceled() && condition(facts{failure: true, cancelled: cancelled})
	return e.def.Here == "" && e.lacksResult() && (runs || runsAfterFailure)
}
