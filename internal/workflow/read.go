package workflow

import (
	"errors"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

var forgejoPath = lazyregexp.New(`(^|/)\.(forgejo|gitea)/workflows/`)

// Read reads a workflow file. It returns either a workflow or errors. Unsupported has the warnings.
func Read(path string, data []byte) (*Workflow, pipeline.Errors) {
	r := &reader{report: report{path: path}, forgejo: forgejoPath.MatchString(path)}
	root := r.document(data, workflowShape)
	if root == nil {
		return nil, Sorted(r.errs)
	}
	w := &Workflow{
		Path:        path,
		Name:        root.get("name").text(),
		RunName:     root.get("run-name").text(),
		On:          r.events(root.get("on")),
		Env:         root.get("env").value(),
		Defaults:    root.get("defaults").value(),
		Concurrency: root.get("concurrency").value(),
		Permissions: root.get("permissions").value(),
		Jobs:        r.jobs(root.get("jobs")),
		source:      root,
	}
	if len(r.errs) > 0 {
		return nil, Sorted(r.errs)
	}
	w.warnings = r.warnings
	return w, nil
}

// Event returns the entry of "on" with a name, or nil.
func (w *Workflow) Event(name string) *Event {
	if i := slices.IndexFunc(w.On, func(e Event) bool { return e.Name == name }); i >= 0 {
		return &w.On[i]
	}
	return nil
}

// Job returns the job with an ID, or nil.
func (w *Workflow) Job(id string) *Job {
	if i := slices.IndexFunc(w.Jobs, func(j Job) bool { return j.ID == id }); i >= 0 {
		return &w.Jobs[i]
	}
	return nil
}

// Quotes reports whether a value in the file has the text in quotes, in any letter case.
func (w *Workflow) Quotes(text string) bool { return w.source.quotes(strings.ToLower(text)) }

func (n *node) quotes(lower string) bool {
	if len(n.members) > 0 {
		return slices.ContainsFunc(n.members, func(member *node) bool { return member.quotes(lower) })
	}

	value := strings.ToLower(n.text())
	return strings.Contains(value, "'"+lower+"'") || strings.Contains(value, `"`+lower+`"`)
}

// maxJobs limits the jobs of a file, before matrices are expanded.
const maxJobs = 1000

func (r *reader) jobs(n *node) []Job {
	switch count := len(n.fields()); {
	case count == 0:
		r.errorf(n.keyPos, "jobs: the workflow has no job; add one")
		return nil
	case count > maxJobs:
		r.errorf(n.members[maxJobs].keyPos, "jobs: the workflow has %d jobs; the limit is %d", count, maxJobs)
		return nil
	}
	var jobs []Job
	for _, member := range n.fields() {
		jobs = append(jobs, r.job(member))
	}
	r.resolveNeeds(jobs)
	return jobs
}

func (r *reader) job(n *node) Job {
	r.checkID(n.keyPos, n.key)
	r.checkMatrix(n.get("strategy", "matrix"))
	r.checkRunsOn(n.get("runs-on"))
	job := Job{
		Pos: n.keyPos, KeyPos: map[string]Pos{}, ID: n.key, source: n,
		Name:                 n.get("name").text(),
		If:                   n.get("if").text(),
		Strategy:             n.get("strategy").value(),
		Concurrency:          n.get("concurrency").value(),
		Permissions:          n.get("permissions").value(),
		RunsOn:               n.get("runs-on").value(),
		Container:            n.get("container").value(),
		Services:             n.get("services").value(),
		Environment:          n.get("environment").value(),
		Env:                  n.get("env").value(),
		Defaults:             n.get("defaults").value(),
		Outputs:              n.get("outputs").value(),
		TimeoutMinutes:       n.get("timeout-minutes").value(),
		CancelTimeoutMinutes: n.get("cancel-timeout-minutes").value(),
		ContinueOnError:      n.get("continue-on-error").value(),
		Steps:                r.steps(n.get("steps")),
		Uses:                 r.uses(n.get("uses")),
		With:                 n.get("with").value(),
		Secrets:              n.get("secrets").value(),
	}
	if job.Secrets.Kind() == expr.String {
		job.Secrets, job.InheritSecrets = expr.Value{}, true
	}
	for _, member := range n.fields() {
		job.KeyPos[member.key] = member.keyPos
	}
	return job
}

var validID = lazyregexp.New(`^[A-Za-z_][\w-]{0,99}$`)

func (r *reader) checkID(pos Pos, id string) {
	switch {
	case !validID.MatchString(id):
		r.errorf(pos, `%.60q is not a valid ID; use up to 100 letters, digits, "-" and "_", and start with a letter or "_"`, id)
	case strings.HasPrefix(id, "__"):
		r.errorf(pos, `IDs that start with "__" are reserved; rename %q`, id)
	}
}

func (r *reader) checkMatrix(matrix *node) {
	for _, vector := range matrix.fields() {
		isFilter := vector.key == "include" || vector.key == "exclude"
		if !isFilter && vector.isLiteral() && vector.data.Len() == 0 {
			r.errorf(vector.keyPos, "matrix: %.60q has no values; add one, or remove the key", vector.key)
		}
	}
}

var runnerGroup = lazyregexp.New(`^((org|organization|ent|enterprise)/)?[^/]+$`)

func (r *reader) checkRunsOn(n *node) {
	if n.isLiteral() && n.data.Kind() != expr.String && n.data.Len() == 0 {
		r.errorf(n.keyPos, "runs-on: the value is empty; add a label such as ubuntu-latest")
	}
	if group := n.get("group"); group.isLiteral() && !runnerGroup.MatchString(group.text()) {
		r.errorf(group.pos, "group: %.60q is not valid; use NAME, organization/NAME or enterprise/NAME", group.text())
	}
}

func (r *reader) steps(list *node) []Step {
	var steps []Step
	lines := map[string]int{} // by ID in lower case
	for _, n := range list.items() {
		if id := n.get("id"); id != nil {
			r.checkID(id.pos, id.text())
			if line := lines[strings.ToLower(id.text())]; line != 0 {
				r.errorf(id.pos, "id: the step on line %d already has the ID %.60q; rename one of them", line, id.text())
			}
			lines[strings.ToLower(id.text())] = n.pos.Line
		}
		steps = append(steps, Step{
			Pos:              n.pos,
			ID:               n.get("id").text(),
			Name:             n.get("name").text(),
			If:               n.get("if").text(),
			Uses:             r.uses(n.get("uses")),
			With:             n.get("with").value(),
			Run:              n.get("run").text(),
			Shell:            n.get("shell").text(),
			WorkingDirectory: n.get("working-directory").text(),
			Env:              n.get("env").value(),
			ContinueOnError:  n.get("continue-on-error").value(),
			TimeoutMinutes:   n.get("timeout-minutes").value(),
		})
	}
	return steps
}

// uses rejects only what GitHub rejects in a file. Other mistakes fail the job that has them; see UnsupportedIn.
func (r *reader) uses(n *node) string {
	if n == nil {
		return ""
	}
	text := strings.TrimSpace(n.text())
	if _, err := jobspec.ParseUses(text); errors.Is(err, jobspec.ErrUsesFormat) {
		r.errorf(n.pos, "uses: %v", err)
	}
	return text
}
