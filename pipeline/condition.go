package pipeline

// This file reads "if". The planner decides as much of a condition as it can, and turns that into the Skip and the When
// that "when" would give. The rest of a job's condition waits for a follow-up plan, and the rest of a step's for the
// supervisor.

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// ifCondition is a valid "if".
type ifCondition struct {
	*expr.Template
	at   *yaml.Node
	text string
}

// The states of earlier steps that the status functions can tell apart.
var (
	afterSuccess = expr.Status{Success: true}
	afterFailure = expr.Status{Failure: true}
	afterCancel  = expr.Status{Cancelled: true}
)

// readIf reads the "if" among all, which has no ${…} references. when is the "when" beside it, or nil.
func (r *reader) readIf(all []entry, when *yaml.Node, names *expr.Names) (c ifCondition, ok bool) {
	e, ok := findEntry(all, "if")
	if !ok {
		return c, false
	}
	c.at = e.value
	if c.text, ok = r.rawScalar(c.at, "if", "a condition"); !ok {
		return c, false
	}
	c.text = lowerBoolean(strings.TrimSpace(r.restoreBang(c.at, c.text)))
	t, err := expr.ParseCondition(c.text, names)
	switch c.Template = t; {
	case c.text == "":
		r.errorf(c.at, "if: must not be empty")
	case err != nil && hasRefs(c.text) && !expr.HasExpression(expr.Str(c.text)):
		r.errorf(c.at, "if: a condition has no ${…} references; write env.NAME, matrix.x or inputs.x")
	case !r.checkExpression(c.at, "if", c.text, t, err):
	case t.IsMixed():
		r.errorf(c.at, "if: the condition would always be true, because it has text outside ${{ }}; remove each ${{ and }}")
	case t.CallsStatus() && r.selectsStatus(when):
		r.errorf(c.at, `if: "when" also selects a status; remove either that or the status function`)
	default:
		return c, true
	}
	return c, false
}

// selectsStatus reports whether a "when", which may be nil, has a status other than the default.
func (r *reader) selectsStatus(when *yaml.Node) bool {
	var conditions []condition
	if when != nil {
		r.ignoreErrors(func() { conditions, _ = r.conditions(when) }) // they are reported with that key
	}
	return slices.ContainsFunc(conditions, func(c condition) bool { return c.failure || c.isCleanup() })
}

// skipReason returns the Skip of a job or step whose condition is false.
func (c ifCondition) skipReason() string {
	const maxText = 200
	text := strings.Join(strings.Fields(c.text), " ")
	return "its condition is false: " + display.Truncate(text, maxText)
}

// planScope returns the contexts that the planner has for a condition. A secret is "***" if the job would get it.
func (r *reader) planScope(c ifCondition) expr.Scope {
	x, refs := r.scope.expressions, c.References()
	contexts := r.ownContexts(refs)
	if x.given() == nil || x.given().Unsupported {
		return expr.Scope{Contexts: contexts}
	}
	secrets := make(map[string]string)
	for _, name := range secretsIn(refs) {
		if r.getsSecret(name) {
			secrets[name] = "***"
		}
	}
	return expr.Scope{Contexts: r.workflowNames(refs...).Describe(x.given().Contexts).Merge(contexts).With("secrets", expr.Strings(secrets))}
}

// getsSecret reports whether the current job would get a secret. Its condition is read before its other keys.
func (r *reader) getsSecret(name string) bool {
	x := r.scope.expressions
	var job Job
	for _, key := range []string{"environment", "vault"} {
		if e, ok := findEntry(slices.Concat(x.decl.settings, x.file.top.settings), key); ok {
			r.ignoreErrors(func() { r.setting(&job, &stepDefaults{}, e) }) // they are reported if the job is not skipped
		}
	}
	if x.given().IsSet == nil || job.Credentials.InVault(name) {
		return x.given().IsSet != nil
	}
	g := x.file.generator
	return x.given().IsSet(job.Environment, name) && (g == nil || slices.Contains(g.Generate.Secrets, name))
}

// isPlanned reports whether planScope has the value of a reference.
func (r *reader) isPlanned(ref expr.Reference) bool {
	sc := r.scope
	given := sc.expressions.given() != nil && !sc.expressions.given().Unsupported
	switch ref[0] {
	case "inputs":
		return true
	case "matrix":
		return !sc.outputs.hasDynamicMatrix() || sc.matrix != nil
	case "needs":
		return given && sc.outputs.values != nil || len(sc.outputs.decl.needs) == 0
	case "github", "vars", "secrets":
		return given
	}
	return false
}

// lateGitHubKeys lists the members of the github context that a step may see with another value than the planner.
var lateGitHubKeys = strings.Fields(`action action_path action_ref action_repository action_status env event_path output path
	run_attempt sha state step_summary token triggering_actor workflow_sha workspace`)

// needsSupervisor reports whether a part of a step's condition has a value only when the step is reached.
func needsSupervisor(t *expr.Template) bool {
	refs := t.References()
	return t.Calls("hashfiles") || t.ValueReferences().Reads("secrets") ||
		slices.ContainsFunc([]string{"env", "steps", "runner", "job"}, func(name string) bool { return refs.Reads(name) }) ||
		slices.ContainsFunc(lateGitHubKeys, func(key string) bool { return refs.Reads("github", key) })
}

// isPlannedForStep reports whether the planner can evaluate an operand of a step's condition now.
func (r *reader) isPlannedForStep(operand *expr.Template) bool {
	return !needsSupervisor(operand) &&
		!slices.ContainsFunc(operand.References(), func(ref expr.Reference) bool { return !r.isPlanned(ref) })
}

// stepIf applies a step's "if" to its When and Skip. It returns the condition if the supervisor must evaluate it.
func (r *reader) stepIf(step *Step, n *yaml.Node, all []entry) (late string) {
	c, ok := r.readIf(all, r.valueOf(n, "when"), stepConditionNames)
	x := r.scope.expressions
	if !ok || step.Skip != "" {
		return ""
	}
	if x.facts != nil {
		scope := r.planScope(c)
		var truths []expr.Truth
		for _, scope.Status = range []expr.Status{afterSuccess, afterFailure, afterCancel} {
			truth, _ := scope.Decide(c.Template, r.isPlannedForStep) // an error fails the step if it is reached
			truths = append(truths, truth)
		}
		if slices.Max(truths) == expr.False {
			step.Skip = c.skipReason()
			for _, name := range step.SecretNames() { // the condition may test whether they exist
				*step = step.WithoutSecret(name)
			}
			return ""
		}
		if c.CallsStatus() {
			step.When.On = runOn(truths[0] != expr.False, truths[1] != expr.False)
			stopped := truths[2] != expr.False && !step.When.Manual
			step.When.Cleanup = Cleanup{Canceled: stopped, Timeout: stopped}
		}
		if !slices.Contains(truths, expr.Unknown) {
			return ""
		}
	}
	x.refs = append(x.refs, c.References()...)
	x.readsBuild = x.readsBuild || needsSupervisor(c.Template) && readsBuild(c.Template)
	return r.withSecretsTested(c)
}

// withSecretsTested returns the text of a condition, with the values of planScope in place of the secrets of which it only
// tests whether they are set. The supervisor cannot test a secret that is restricted to plugins.
func (r *reader) withSecretsTested(c ifCondition) string {
	values := c.ValueReferences()
	replace := func(ref expr.Reference) (string, int) {
		switch {
		case ref[0] != "secrets" || len(ref) != 2 || ref[1] == "*" || !r.isPlanned(ref) || values.Reads(ref...):
			return "", 0
		case slices.ContainsFunc(secretsIn(expr.References{ref}), r.getsSecret):
			return "'***'", len(ref)
		}
		return "''", len(ref)
	}
	if parts := expr.Split(c.text); len(parts) > 1 { // it has one expression
		return strings.Replace(c.text, parts[1], expr.Rewrite(parts[1], replace), 1)
	}
	return expr.Rewrite(c.text, replace)
}

func runOn(afterSuccess, afterFailure bool) RunOn {
	switch {
	case afterSuccess && afterFailure:
		return Always
	case afterSuccess:
		return OnSuccess
	case afterFailure:
		return OnFailure
	}
	return Never
}

// jobIf applies a job's "if" to its When and Skip. If that needs the results of its dependencies, the job becomes a
// placeholder.
func (r *reader) jobIf(job *Job, f *File, decl *jobDecl) {
	when, _ := findEntry(slices.Concat(decl.settings, f.top.settings), "when")
	c, ok := r.readIf(decl.settings, when.value, jobConditionNames)
	if !ok {
		return
	}
	r.checkJobCondition(c, decl)
	env, pending := r.conditionVariables(c)
	if r.scope.expressions.facts == nil {
		return
	}

	scope := r.planScope(c)
	scope.Contexts = scope.Contexts.With("env", env).With("needs", r.withInheritedFailures(scope.Contexts.Get("needs")))
	job.Disabled = r.ifDisables(c, scope, decl)
	if job.Skip != "" {
		return
	}

	known := func(operand *expr.Template) bool {
		return !slices.ContainsFunc(operand.References(), func(ref expr.Reference) bool {
			return ref[0] == "env" && slices.Contains(pending, ref[len(ref)-1]) || ref[0] != "env" && !r.isPlanned(ref)
		})
	}
	r.decideJob(job, c, func(status expr.Status) expr.Truth {
		scope.Status = status
		truth, err := scope.Decide(c.Template, known)
		if err != nil {
			r.errorf(c.at, "if: %v", err)
		}
		return truth
	})

	job.Waived = job.Skip != "" && r.scope.expressions.facts.Activity != nil && scope.Waives(c.text)
	r.filters.requires = c.requiredNeeds(decl)
}

// checkJobCondition reports the parts of a job's condition that cannot work before the job has a node.
func (r *reader) checkJobCondition(c ifCondition, decl *jobDecl) {
	if c.ValueReferences().Reads("secrets") {
		r.errorf(c.at, "if: a job's condition can only test whether a secret is set, as in secrets.NAME != ''; "+
			"to read its value, move the condition to a step")
	}
	for _, key := range []string{"token", "workspace"} {
		if slices.ContainsFunc(c.References(), func(ref expr.Reference) bool { return slices.Equal(ref, expr.Reference{"github", key}) }) {
			r.errorf(c.at, "if: github.%s is not known until the job runs; move the condition to a step", key)
		}
	}
	if text := strings.ToLower(strings.ReplaceAll(c.text, " ", "")); c.Calls("cancelled") && !strings.Contains(text, "!cancelled(") {
		r.warnf(c.at, "if: no job starts in a canceled build, so cancelled() tests only its dependencies; clean up in a step")
	}
	if truth, _ := (expr.Scope{Status: afterSuccess}).Decide(c.Template, isStatusCall); truth == expr.False && len(decl.needs) == 0 {
		r.warnf(c.at, `if: job %s never runs, because it runs only after a failure and has no "needs"`, quote(decl.name))
	}
}

func isStatusCall(operand *expr.Template) bool {
	return operand.CallsStatus() && operand.References() == nil
}

// conditionVariables returns the env context of a job's condition. pending names the variables that wait for an output.
func (r *reader) conditionVariables(c ifCondition) (env expr.Value, pending []string) {
	values := make(map[string]string)
	for _, ref := range c.References() {
		if ref[0] != "env" {
			continue
		}
		name := cmp.Or(ref[1:]...)
		v, _ := r.scope.env.find(name, nil)
		_, builtIn := r.scope.facts[name]
		_, inSettings := r.scope.operator.values[name]
		switch {
		case len(ref) != 2:
			r.errorf(c.at, "if: a job's condition must name each variable, as in env.NAME")
		case v != nil && (v.late || v.secret != nil) || slices.Contains(runtimeVariables, name):
			r.errorf(c.at, "if: env.%s is not known until the job runs; move the condition to a step", short(name))
		case v != nil || builtIn || inSettings:
			value, known, _ := r.lookup(r.scope, nil, name) // an error is reported with the variable
			if values[name] = value; !known {
				pending = append(pending, name)
			}
		}
	}
	return expr.ExactStrings(values), pending
}
