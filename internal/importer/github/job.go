package github

import (
	"slices"
	"strings"
	"time"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/internal/importer/draft"
)

// job converts a job for some combinations of its matrix.
type job struct {
	flow *workflow
	in   *actionlint.Job
	out  *draft.Job

	rows    []value   // the combinations
	groups  [][]value // set if the combinations need different jobs
	columns []column
	dynamic bool // the matrix comes from outputs

	scope              term // the builds in which the current job or step can run
	checksStatus       bool
	inCacheKey, inList bool // describe the string that is being evaluated

	env      []variable // of the workflow and the job, followed by those of the current step
	exports  string     // the earlier scripts that write to GITHUB_ENV
	outputs  map[string]func(name string) choices
	ports    map[string]string // the host's port, by "service:port"
	arm      bool
	machine  machine
	ownGroup bool // each combination needs its own concurrency group
	download bool // a step downloads artifacts
}

func (j *job) problem(pos *actionlint.Pos, cause, fix string) {
	j.out.Problem(j.flow.at(pos), cause, fix)
}

func (j *job) note(pos *actionlint.Pos, text string) { j.out.Note(j.flow.at(pos), text) }

func needsOf(in *actionlint.Job) (ids []string) {
	for _, need := range in.Needs {
		ids = append(ids, strings.ToLower(need.Value))
	}
	return distinct(ids)
}

func (w *workflow) newJob(in *actionlint.Job, rows []value) *job {
	return &job{flow: w, in: in, rows: rows, out: &draft.Job{Pos: w.at(in.Pos), Clone: draft.Clone{Skip: true}},
		scope:   term{events: w.events(), statuses: anyStatus},
		outputs: map[string]func(string) choices{}, ports: map[string]string{}}
}

// convertJob converts a job after its dependencies.
func (w *workflow) convertJob(in *actionlint.Job) {
	id := strings.ToLower(in.ID.Value)
	if _, started := w.converted[id]; started {
		return
	}
	w.converted[id] = nil
	for _, need := range needsOf(in) {
		if dependency := w.in.Jobs[need]; dependency != nil {
			w.convertJob(dependency)
		}
	}
	reader := w.newJob(in, []value{{}})
	all := reader.readMatrix(w.doc.Get("jobs").Get(in.ID.Value).Get("strategy").Get("matrix"))
	for queue := [][]value{all}; len(queue) > 0; queue = queue[1:] {
		j := w.newJob(in, queue[0])
		j.out.Matrix, j.dynamic = reader.out.Matrix, reader.dynamic
		j.out.Add(reader.out.Report)
		if j.convert(); j.groups != nil {
			queue = slices.Insert(queue, 1, j.groups...)
			continue
		}
		name := in.ID.Value + suffix(j.rows, all)
		if !w.alone && w.id() != in.ID.Value {
			name = w.id() + "-" + name
		}
		out := w.out.AddJob(name, j.out.Pos)
		j.out.Name = out.Name
		j.finish(len(j.rows) < len(all))
		*out = *j.out
		w.converted[id] = append(w.converted[id], out)
	}
}

func (j *job) convert() {
	j.out.Add(j.flow.Report)
	j.flow.reportSyntax(&j.out.Report, func(id string) bool { return id == "" || id == j.in.ID.Value })
	c, checksStatus := j.condition(j.in.If)
	if c.needsShell() {
		j.problem(j.in.If.Pos, `"when" cannot test this value, which is unknown before the job starts`, "test it in a command")
		c = condition{j.scope.after(succeeded)}
	}
	j.writeWhen(c)
	if j.checksStatus = checksStatus; len(c) > 0 {
		j.scope.events = c.bounds().events
	}
	j.permissions()
	if j.in.WorkflowCall != nil {
		j.problem(j.in.Pos, "the job calls a reusable workflow", `import that file, and use "include" and "extends"`)
		return
	}
	if !j.runner() {
		return
	}
	j.jobEnv()
	j.settings()
	j.services()
	j.concurrency()
	for _, step := range j.in.Steps {
		j.step(step)
	}
	j.jobOutputs()
	j.prepare()
}

func (j *job) permissions() {
	p := j.in.Permissions
	if p == nil {
		p = j.flow.in.Permissions
	}
	if p == nil {
		return
	}
	j.flow.out.Note(j.flow.at(p.Pos), `"permissions" is left out: jobs get no token for the forge`)
	if s := p.Scopes["id-token"]; s != nil && stringValue(s.Value) == "write" {
		j.problem(s.Name.Pos, "narwhal issues no OpenID Connect tokens", "sign in with a secret instead")
	}
}

func (j *job) settings() {
	j.out.Timeout = j.minutes(j.in.TimeoutMinutes, 6*time.Hour) // GitHub's default
	if j.boolean(j.in.ContinueOnError, false) {
		j.out.AllowFailure = "true"
	}
	if e := j.in.Environment; e != nil {
		j.out.Environment = j.text(e.Name)
		j.note(e.Pos, `create the job's environment with "narwhal environment set", and give it its approvers`)
		if url, ok := j.expand(e.URL).plannedText(); ok {
			j.out.EnvironmentURL = url
		} else {
			j.note(e.Pos, "the environment's URL is left out: it is unknown before the job starts")
		}
	}
	if j.in.Snapshot != nil {
		j.problem(j.in.Pos, `"snapshot" has no equivalent in narwhal`, `build the image in a "build" step`)
	}
	if s := j.in.Strategy; s != nil {
		j.out.FailFast = j.boolean(s.FailFast, true) && (j.dynamic || len(j.rows) > 1)
	}
}

func (j *job) minutes(f *actionlint.Float, fallback time.Duration) time.Duration {
	if f == nil {
		return fallback
	}
	minutes := f.Value
	if f.Expression != nil {
		minutes = stringOf(draft.Lit(j.literal(f.Expression))).number()
	}
	if minutes > 0 && minutes <= 7*24*60 {
		return time.Duration(minutes * float64(time.Minute)).Round(time.Second)
	}
	j.problem(f.Pos, "the timeout is not a number of minutes up to 7 days", `set "timeout"`)
	return fallback
}

// finish writes the parts that depend on the job's name and on all its references.
func (j *job) finish(split bool) {
	if !j.dynamic {
		j.writeMatrix()
	}
	if j.ownGroup {
		j.out.Concurrency.Group += "/" + draft.Lit(j.out.Name)
		for _, c := range j.columns {
			j.out.Concurrency.Group += "/" + ref("matrix."+c.name)
		}
	}
	if split {
		j.note(j.in.Pos, "the matrix of "+j.in.ID.Value+" is divided into several jobs, because its combinations "+
			"differ in more than values; a failure in one of these jobs does not cancel the others")
	}
	if j.in.Name != nil {
		j.flow.out.Note(j.flow.at(j.in.Name.Pos), `the "name" of jobs is left out: narwhal shows their IDs`)
	}
	for _, id := range needsOf(j.in) {
		if len(j.flow.converted[id]) == 0 {
			j.problem(j.in.Pos, "the dependency "+draft.Quote(id)+" is unknown or circular", `correct "needs"`)
		}
		for _, need := range j.flow.converted[id] {
			j.out.Needs = append(j.out.Needs, draft.Need{Job: need.Name, NoArtifacts: need.Artifacts != nil && !j.download})
		}
	}
	if j.download {
		j.needArtifacts()
	}
}

// concurrency converts the groups of the workflow and the job, and max-parallel.
func (j *job) concurrency() {
	var groups []draft.Concurrency
	scope := j.scope
	if c := j.flow.in.Concurrency; c != nil {
		j.scope.events = j.flow.events()
		switch group := j.group(c); {
		case group.Group == "":
		case j.flow.alone:
			j.flow.out.Concurrency = group
		case group.CancelInProgress == "" && (len(j.flow.in.Jobs) > 1 || j.in.Strategy != nil):
			j.problem(c.Pos, "a group for whole builds would also apply to the other workflows",
				"import this workflow alone, into its own file in .narwhal/")
		case group.CancelInProgress == "":
			groups = append(groups, group)
		case j.in.Concurrency == nil && (j.in.Strategy == nil || j.in.Strategy.MaxParallel == nil):
			j.ownGroup, groups = true, append(groups, group)
		default:
			j.note(c.Pos, "the workflow's concurrency is left out, because the job has its own; older builds finish it")
		}
		j.scope = scope
	}
	if c := j.in.Concurrency; c != nil {
		groups = append(groups, j.group(c))
	}
	if s := j.in.Strategy; s != nil && s.MaxParallel != nil {
		name := ref(repoVariable) + "/" + ref("NARWHAL_BUILD") + draft.Lit("/"+j.flow.id()+"/"+j.in.ID.Value)
		if groups = append(groups, draft.Concurrency{Group: name, Limit: s.MaxParallel.Value}); s.MaxParallel.Expression != nil {
			j.problem(s.MaxParallel.Pos, `"max-parallel" is an expression`, `set the "limit" of "concurrency"`)
		}
	}
	if len(groups) > 1 {
		j.problem(j.in.Pos, "the job needs several concurrency groups, and narwhal allows one", `choose one in "concurrency"`)
	}
	if len(groups) > 0 {
		j.out.Concurrency = groups[0]
	}
}

func (j *job) group(c *actionlint.Concurrency) draft.Concurrency {
	var out draft.Concurrency
	cancels := c.CancelInProgress != nil && (c.CancelInProgress.Value || c.CancelInProgress.Expression != nil)
	r := j.expand(c.Group)
	name, ok := r.plannedText()
	if !ok && r.err == nil && !slices.ContainsFunc(r.choices, func(c choice) bool { return !namesRef(c.text) }) {
		name, ok = draft.Text(pieces(name)[0])+ref(refVariable), true
		for _, key := range r.choices[0].text.Refs() {
			if strings.HasPrefix(key, "matrix.") || strings.HasPrefix(key, "inputs.") {
				name += "-" + ref(key)
			}
		}
	}
	switch {
	case !ok && cancels:
		j.note(c.Pos, `"concurrency" is left out, because its group depends on the event; older builds run to their end`)
		return out
	case !ok:
		name = j.text(c.Group)
	}
	out.Group = ref(repoVariable) + "/" + name
	if cancels && c.CancelInProgress.Value {
		out.CancelInProgress = "true"
	} else if cancels {
		j.note(c.Pos, `"cancel-in-progress" is left out, because it is an expression; newer builds wait instead`)
	}
	return out
}

// namesRef reports whether t identifies the branch, tag or pull request of a build.
func namesRef(t draft.Text) bool {
	return planned(t) && slices.ContainsFunc(t.Refs(), func(name string) bool {
		return slices.Contains([]string{refVariable, "NARWHAL_BRANCH", "NARWHAL_SOURCE_BRANCH", "NARWHAL_PULL_REQUEST"}, name)
	})
}
