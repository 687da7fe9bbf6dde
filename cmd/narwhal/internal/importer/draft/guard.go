package draft

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

const (
	// guardName is the name of the step, or job, that fails because the conversion is incomplete.
	guardName = "import-incomplete"
	// guardVariable disables the steps and jobs that would run after that failure.
	guardVariable = "IMPORT_INCOMPLETE"
)

// guardJob returns the job that fails because of problems that belong to no other job.
func guardJob(problems []Problem) *Job {
	step := guardStep(problems)
	step.Comments = append(step.Comments, "Also set "+guardVariable+" to false in the jobs that have it.")
	return &Job{Name: guardName, Clone: Clone{Skip: true}, Steps: []*Step{step}}
}

// needGuardJob keeps the job from running until the guard job passes. j must be a copy.
func (j *Job) needGuardJob() {
	j.Needs = append([]Need{{Job: guardName}}, j.Needs...)
	j.When = j.disableAfterFailure(j.When, j.If)
}

// guard makes the job fail in its first step, and keeps all other steps and its services from running. j must be a
// copy; the steps that it shares with the original do not change.
func (j *Job) guard(problems []Problem) {
	first := guardStep(problems)
	steps := []*Step{first}
	for _, s := range j.Steps {
		step := *s
		if step.Needs != nil {
			step.Needs = append([]string{guardName}, step.Needs...)
		}
		step.When = j.disableAfterFailure(step.When, step.If)
		steps = append(steps, &step)
	}
	if _, ok := j.Env.Get(guardVariable); ok {
		first.Comments = append(first.Comments,
			"Then set "+guardVariable+" to false, to enable the steps that run after a failure.")
	}
	if j.AllowFailure != "" {
		first.Comments = append(first.Comments, "Then restore the job's allow_failure: "+j.AllowFailure.String())
	}
	if len(j.Services) > 0 {
		var e encoder
		services := mapOf(listOf(j.Services, e.service).inBlock().as("services")).inBlock().lines()
		first.Comments = slices.Concat(first.Comments, []string{"Then restore the job's services:"}, services)
	}
	j.Steps, j.AllowFailure, j.Retry, j.Trigger, j.Services = steps, "", Retry{}, nil, nil
}

// disableAfterFailure returns conditions that match a result other than success only if guardVariable is false.
// expression is the "if" beside them.
func (j *Job) disableAfterFailure(when []Condition, expression string) []Condition {
	t, err := expr.ParseCondition(expression, nil)
	checksStatus := err == nil && t.CallsStatus()
	if when = slices.Clone(when); checksStatus && when == nil {
		when = []Condition{{}}
	}
	for i, c := range when {
		if checksStatus || slices.ContainsFunc(c.Status, func(status string) bool { return status != "success" }) {
			when[i].Env = append(slices.Clone(c.Env), Match{guardVariable, []Text{"false"}})
			j.Env = slices.Clone(j.Env)
			j.Env.Set(guardVariable, "true")
		}
	}
	return when
}

func guardStep(problems []Problem) *Step {
	const limit = 30 // keeps the command within narwhal's size limit
	s := &Step{Name: guardName, Comments: []string{"TODO: convert the following by hand, then delete this step."}}
	var script strings.Builder
	script.WriteString("cat >&2 <<'END'\nnarwhal import could not convert:\n")
	for _, p := range problems[:min(len(problems), limit)] {
		script.WriteString("  " + p.Error() + "\n") // the indentation keeps a line from ending the here-document
	}
	if len(problems) > limit {
		fmt.Fprintf(&script, "  and %d more; run narwhal import to list them\n", len(problems)-limit)
	}
	s.Commands = []Text{Lit(script.String()) + "END\nexit 1\n"}
	return s
}
