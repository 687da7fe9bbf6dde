package github

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/plan"
)

const defaultTimeout = 6 * time.Hour // GitHub's

// job converts a job for some combinations of its matrix.
type job struct {
	flow *flow
	in   *workflow.Job
	out  *draft.Job
	at   draft.Pos // of the key or step that is being converted

	rows    []expr.Value   // the contexts matrix and strategy of each combination
	total   int            // the number of combinations in the whole matrix
	split   [][]expr.Value // set if the combinations need different jobs
	columns []column
	dynamic bool // another job computes the matrix

	checksStatus bool     // its condition calls a status function
	stepIDs      []string // of the steps so far, in lower case
	volumes      []string // the named volumes of its containers so far
}

func (f *flow) newJob(in *workflow.Job, rows []expr.Value) *job {
	if rows == nil {
		rows = []expr.Value{{}}
	}
	return &job{flow: f, in: in, rows: rows, at: f.at(in.Pos), out: &draft.Job{Pos: f.at(in.Pos)}}
}

func (j *job) problem(cause, fix string) { j.out.Problem(j.at, cause, fix) }

func (j *job) note(text string) { j.flow.out.Note(j.at, text) }

func (j *job) keyPos(key string) draft.Pos { return j.flow.at(cmp.Or(j.in.KeyPos[key], j.in.Pos)) }

// convertJob converts a job after its dependencies, unless that is done. The reader has rejected cycles.
func (f *flow) convertJob(in *workflow.Job) *result {
	id := strings.ToLower(in.ID)
	if r := f.converted[id]; r != nil {
		return r
	}
	r := &result{conditional: in.If != ""}
	for _, need := range in.Needs {
		r.conditional = f.convertJob(f.in.Job(need)).conditional || r.conditional
	}
	whole := f.newJob(in, nil)
	r.implied = whole.readNeeds()
	whole.readStrategy()
	for queue := [][]expr.Value{whole.rows}; len(queue) > 0; queue = queue[1:] {
		j := *whole
		j.rows, j.total, j.out = queue[0], len(whole.rows), new(*whole.out)
		j.out.Report = draft.Report{}
		j.out.Add(whole.out.Report)
		j.convert(f.jobName(in.ID)+suffix(j.rows, whole.rows), r)
		queue = slices.Insert(queue, 1, j.split...)
	}
	f.converted[id] = r
	return r
}

// convert adds the job to the output and to r, unless it sets j.split.
func (j *job) convert(name string, r *result) {
	f, out := j.flow, j.out
	out.Add(f.Report)
	addErrors(&out.Report, f.in.UnsupportedIn(j.in))
	addErrors(&out.Report, workflow.HostedSteps(f.in.Path, j.in.Steps, workflow.HostedAction.Problem))
	j.readCondition()
	if j.in.Uses == "" {
		j.execution()
	} else if callee := j.readCall(name); callee != nil {
		j.convertCallee(callee, r)
		return
	}
	if j.split != nil {
		return
	}
	added := f.out.AddJob(name, out.Pos)
	out.Name = added.Name
	if !j.dynamic {
		j.ownGroups() // it may add columns
		j.writeMatrix()
	}
	j.concurrency()
	if out.When = f.top.triggers; len(f.top.Problems) > 0 { // the events may be wrong, so it must fail in every build
		out.When = nil
	}
	for _, v := range f.top.env {
		out.Env.Put(v)
	}
	if j.split != nil {
		f.out.Jobs = f.out.Jobs[:len(f.out.Jobs)-1]
		return
	}
	if len(j.rows) < j.total {
		out.Note(out.Pos, "the matrix of "+j.in.ID+" is divided into several jobs, because its combinations differ "+
			"in more than values; a failure in one of these jobs does not cancel the others")
	}
	*added = *out
	r.jobs = append(r.jobs, draft.Need{Job: out.Name})
}

func (j *job) convertCallee(callee *flow, r *result) {
	f := j.flow
	first := len(f.out.Jobs)
	callee.Add(j.out.Report)
	callee.convert()
	jobs, alwaysRuns := callee.allJobs()
	r.jobs, r.callees = append(r.jobs, jobs...), append(r.callees, callee)
	isDependent := func(other workflow.Job) bool { return slices.Contains(other.Needs, j.in.ID) }
	if !alwaysRuns && (f.caller != nil || slices.ContainsFunc(f.in.Jobs, isDependent)) {
		f.out.Jobs[first].Problem(j.out.Pos, "every job of the called workflow has a condition, so its dependents cannot "+
			"tell whether the call was skipped", `add a condition on needs.JOB.result to each of them`)
	}
}

// execution converts the keys of a job that has steps.
func (j *job) execution() {
	in, out := j.in, j.out
	if in.Name != "" {
		j.note(`the "name" of jobs is left out: narwhal shows their IDs`)
	}
	if !j.runner() {
		return
	}
	j.at = j.keyPos("env")
	for _, env := range []expr.Value{j.flow.in.Env, in.Env} {
		j.setVariables(&out.Env, env)
	}
	j.services()
	j.environment()
	j.permissions()
	j.at = j.keyPos("timeout-minutes")
	out.Timeout = cmp.Or(j.minutes(in.TimeoutMinutes), defaultTimeout)
	j.at = j.keyPos("continue-on-error")
	out.AllowFailure = j.allowFailure(in.ContinueOnError)
	out.FailFast = (j.dynamic || len(j.rows) > 1) && j.rows[0].Get("strategy", "fail-fast").Truthy()
	out.Clone.Skip = true // actions/checkout does that
	for _, step := range in.Steps {
		j.step(step)
		j.stepIDs = append(j.stepIDs, strings.ToLower(step.ID))
	}
	j.at = j.keyPos("outputs")
	out.Outputs = j.pairs("outputs", in.Outputs)
}

// needsExpression matches the names that only a variable with an expression may have.
var needsExpression = lazyregexp.New(`^CI$|^(MATRIX|INPUT)_|[.-]`)

func (j *job) setVariables(env *draft.Env, v expr.Value) {
	for _, p := range j.pairs("env", v) {
		if literal, ok := p.Value.Literal(); ok && needsExpression.MatchString(p.Name) {
			p.Value = draft.Expression(expr.Literal(expr.Str(literal)))
		}
		env.Set(p.Name, p.Value)
	}
}

func (j *job) allowFailure(v expr.Value) draft.Text {
	if text := j.setting("continue-on-error", v); text != "false" {
		return text
	}
	return ""
}

func (j *job) minutes(v expr.Value) time.Duration {
	const limit = 7 * 24 * 60
	minutes := j.constant("timeout-minutes", v).Float()
	if minutes >= 0 {
		return time.Duration(min(minutes, limit) * float64(time.Minute)).Round(time.Second)
	}
	j.problem("the timeout is not a number of minutes", correctInput)
	return 0
}

func (j *job) environment() {
	j.at = j.keyPos("environment")
	name, url := j.in.Environment, j.in.Environment.Get("url")
	if name.Kind() == expr.Object {
		name = name.Get("name")
	}
	text, ok := j.planned("environment", name, nil)
	if literal, isLiteral := text.Literal(); isLiteral {
		text = draft.Lit(plan.EnvironmentName(literal))
	}
	if !ok {
		j.problem("no reference has the name of the environment", `write one job for each, and select it with "if"`)
	}
	if j.out.Environment = text; text == "" {
		return
	}
	j.note("create the environment " + draft.Quote(text.String()) + ` with "narwhal environment set"`)
	if j.out.EnvironmentURL, ok = j.planned("url", url, nil); !ok {
		j.note("the environment's URL is left out: it is unknown before the job starts")
	}
}

// credentials returns what the job may ask for, within the limits of its callers.
func (j *job) credentials() *credential.Spec {
	if c := j.flow.caller; c != nil {
		return j.flow.in.Credentials(j.in, true, c.credentials)
	}
	return j.flow.in.Credentials(j.in, false, nil)
}

func (j *job) permissions() {
	spec := j.credentials()
	if spec == nil {
		return
	}
	j.out.Permissions = &draft.Permissions{}
	if all := spec.Permissions[credential.AnyScope]; len(spec.Permissions) == 1 && all != credential.None &&
		spec.AnyAudience == (all == credential.Write) {
		j.out.Permissions.All = all.String()
		return
	}
	for _, scope := range credential.Scopes {
		if level := spec.Permissions.Of(scope); level != credential.None {
			j.out.Permissions.Scopes = append(j.out.Permissions.Scopes, draft.Pair{Name: scope, Value: draft.Lit(level.String())})
		}
	}
	if spec.AnyAudience {
		j.out.Permissions.Scopes = append(j.out.Permissions.Scopes, draft.Pair{Name: credential.IDTokenScope, Value: "write"})
		j.note("identity tokens come from narwhal's issuer; configure the services that accept them")
	}
}
