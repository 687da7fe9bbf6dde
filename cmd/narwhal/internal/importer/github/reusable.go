package github

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// call is a job's call of a reusable workflow. The jobs of that workflow replace the calling job.
type call struct {
	depth     int
	name      string // of the calling job; the prefix of the called jobs
	condition condition
	needs     []draft.Need
	inputs    map[string]choices
	secrets   map[string]choices // nil if the workflow gets all secrets
}

// callEvent returns the workflow's "workflow_call", or nil.
func (w *workflow) callEvent() *actionlint.WorkflowCallEvent {
	for _, event := range w.in.On {
		if e, ok := event.(*actionlint.WorkflowCallEvent); ok {
			return e
		}
	}
	return nil
}

// calls reports whether a job of the workflow calls another workflow.
func (w *workflow) calls(other *workflow) bool {
	for _, j := range w.in.Jobs {
		if w == other || j.WorkflowCall == nil {
			continue
		}
		name, local := strings.CutPrefix(stringValue(j.WorkflowCall.Uses), "./")
		if local && strings.HasSuffix("/"+other.file.Name, "/"+name) {
			return true
		}
	}
	return false
}

// readCall reads the workflow that the job calls. If that succeeds, it sets j.callee.
func (j *job) readCall(c condition) {
	callee := j.openCallee()
	if callee == nil {
		return
	}
	var rows []string
	for i := range j.rows {
		rows = append(rows, strconv.Itoa(i))
	}
	j.splitBy(rows) // each combination is a separate call
	switch j.concurrency(); {
	case j.out.Concurrency.CancelInProgress != "":
		j.note(j.in.Pos, `"concurrency" is left out for the jobs of a called workflow; older builds finish them`)
	case j.out.Concurrency.Group != "", j.dynamic, j.checksStatus:
		j.problem(j.in.Pos, "a concurrency group, a computed matrix or a status condition cannot apply to "+
			"all jobs of a called workflow", "set it on each of these jobs")
	}
	if j.hasDependents() && slices.ContainsFunc(callee.jobs(), func(in *actionlint.Job) bool { return in.If != nil }) {
		j.problem(j.in.Pos, "if a job of the called workflow is skipped, narwhal also skips the jobs that need it",
			`check their "needs"`)
	}
	callee.caller.condition, callee.caller.inputs = c, j.callInputs(callee.callEvent())
	if callee.caller.secrets = j.callSecrets(); j.in.WorkflowCall.InheritSecrets && j.flow.caller != nil {
		callee.caller.secrets = j.flow.caller.secrets
	}
	j.callee = callee
}

func (j *job) openCallee() *workflow {
	w, uses := j.flow, stringValue(j.in.WorkflowCall.Uses)
	callee := &workflow{shared: w.shared, text: w.text, name: w.name, triggers: w.triggers, mergeQueue: w.mergeQueue,
		inputs: w.inputs, caller: &call{}}
	if w.caller != nil {
		callee.caller.depth = w.caller.depth + 1
	}
	var found bool
	var cause string
	callee.file, found = w.openLocal(uses)
	switch w.localCalls++; {
	case !strings.HasPrefix(uses, "./") || !found:
		cause = "is not in this repository"
	case callee.caller.depth >= maxNesting || w.localCalls > maxLocalCalls:
		cause = "is called too often or nested too deeply"
	case callee.parse() != nil || callee.callEvent() == nil || len(callee.in.Jobs) == 0:
		cause = "is not a valid reusable workflow"
	default:
		return callee
	}
	j.problem(j.in.Pos, "the workflow "+draft.Quote(uses)+" "+cause,
		`put a valid copy in .github/workflows/, name it with "./", and import again`)
	return nil
}

func (j *job) hasDependents() bool {
	return j.flow.caller != nil || slices.ContainsFunc(j.flow.jobs(), func(other *actionlint.Job) bool {
		return slices.Contains(needsOf(other), strings.ToLower(j.in.ID.Value))
	})
}

// callInputs returns the value of each input that the called workflow declares.
func (j *job) callInputs(event *actionlint.WorkflowCallEvent) map[string]choices {
	inputs := map[string]choices{}
	for _, declared := range event.Inputs {
		s := declared.Default
		if given := j.in.WorkflowCall.Inputs[declared.ID]; given != nil {
			s = given.Value
		}
		all := j.checked(s, j.rowValues(s)[0])
		for i, c := range all {
			switch {
			case c.kind != stringKind || !c.known():
			case declared.Type == actionlint.WorkflowCallEventInputTypeBoolean:
				all[i].value = boolOf(strings.EqualFold(string(c.text), "true"))
			case declared.Type == actionlint.WorkflowCallEventInputTypeNumber && c.text == "":
				all[i].value = numberOf(0)
			case declared.Type == actionlint.WorkflowCallEventInputTypeNumber:
				all[i].kind = numberKind
			}
		}
		inputs[declared.ID] = anyStatusOf(all)
	}
	return inputs
}

func (j *job) callSecrets() map[string]choices {
	given := j.in.WorkflowCall
	if given.InheritSecrets {
		return nil
	}
	secrets := map[string]choices{}
	for _, name := range slices.Sorted(maps.Keys(given.Secrets)) {
		secrets[name] = anyStatusOf(j.values(given.Secrets[name].Value))
	}
	return secrets
}

// anyStatusOf makes values of the calling job apply to all steps of the called jobs, whatever their status.
func anyStatusOf(all choices) choices {
	for i := range all {
		all[i].statuses = anyStatus
	}
	return all
}

// convertCallee converts the jobs of the called workflow, and returns them.
func (j *job) convertCallee(name string) (jobs []*draft.Job) {
	callee := j.callee
	callee.caller.name, callee.caller.needs = name, j.dependencies()
	callee.Add(j.out.Report)
	callee.convertJobs()
	for _, in := range callee.jobs() {
		jobs = append(jobs, callee.converted[strings.ToLower(in.ID.Value)]...)
	}
	return jobs
}

// callOutput returns an output of a called workflow, or nil if it is not exactly an output of one of its jobs.
func (w *workflow) callOutput(t term, name string) choices {
	output := w.callEvent().Outputs[name]
	if output == nil {
		return only(t, value{})
	}
	expr, ok := soleExpression(stringValue(output.Value))
	path := strings.Split(strings.ToLower(expr.source), ".")
	if !ok || len(path) != 4 || path[0] != "jobs" || path[2] != "outputs" || strings.Contains(path[3], " ") {
		return nil
	}
	return w.jobOutput(t, path[1], path[3])
}

// passed returns an input or a secret of a call. It is null if the caller does not pass it.
func passed(t term, all map[string]choices, name string) choices {
	if found := within(t, all[name]); found != nil {
		return found
	}
	return only(t, value{})
}
