package github

// The jobs of a reusable workflow replace the job that calls it. Its inputs and secrets become the caller's expressions.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
)

// Limits of the calls in an import.
const (
	maxNesting = 10
	maxCalls   = 256
	maxOperand = 21000 // bytes; an operand can double with each level
)

// call is a job's call of a reusable workflow. Its expressions are those of the output.
type call struct {
	depth       int
	name        string // the prefix of the called jobs
	needs       []draft.Need
	condition   string
	passed      string            // true if needs have passed
	inputs      map[string]string // operands, by name in lower case
	secrets     map[string]string // nil if the workflow gets all secrets
	credentials *credential.Spec
}

// localWorkflow returns the path of the workflow that a job calls, or "" if that is not in the repository.
func localWorkflow(in *workflow.Job) string {
	if uses, err := jobspec.ParseUses(in.Uses); err == nil && (uses.Local || uses.Self) {
		return uses.Path
	}
	return ""
}

func (f *flow) isCalledBy(other *flow) bool {
	return f != other && slices.ContainsFunc(other.in.Jobs, func(in workflow.Job) bool {
		return strings.HasSuffix("/"+f.in.Path, "/"+localWorkflow(&in))
	})
}

// openCallee returns the workflow that the job calls, or nil after a problem.
func (j *job) openCallee(depth int) *workflow.Workflow {
	j.at = j.keyPos("uses")
	file, err := source.Open(j.flow.repo, localWorkflow(j.in))
	if err != nil {
		j.problem("the workflow "+draft.Quote(j.in.Uses)+" is not in this repository",
			`put a copy in .github/workflows/, name it with "./", and import again`)
		return nil
	}
	if j.flow.calls++; depth > maxNesting || j.flow.calls > maxCalls {
		j.problem("the workflow "+draft.Quote(j.in.Uses)+" is called too often or nested too deeply", correctInput)
		return nil
	}
	called, errs := workflow.Read(file.Name, file.Data)
	if errs == nil {
		errs = workflow.CheckCall(j.flow.in, j.in, called, j.credentials())
	}
	if addErrors(&j.out.Report, errs); len(errs) > 0 {
		return nil
	}
	return called
}

// readCall returns the workflow that the job calls, which is not converted yet. It returns nil after a problem.
func (j *job) readCall(name string) *flow {
	if j.splitBy(mapTo(j.rows, toJSON)); j.split != nil { // each combination is a separate call
		return nil
	}
	c := &call{name: name, needs: j.out.Needs, condition: j.out.If, credentials: j.credentials()}
	if outer := j.flow.caller; outer != nil {
		c.depth, c.secrets = outer.depth+1, outer.secrets
	}
	called := j.openCallee(c.depth)
	if called == nil {
		return nil
	}
	callee := &flow{converter: j.flow.converter, in: called, top: j.flow.top, caller: c}
	if j.dynamic || j.checksStatus && (len(called.Jobs) > 1 || called.Jobs[0].If != "" || called.Jobs[0].Uses != "") {
		j.problem("a computed matrix or a status function cannot apply to all jobs of a called workflow",
			"set it on each of these jobs")
	}
	for _, id := range j.in.Needs {
		c.passed = draft.And(c.passed, j.dependency(id).status()+" == 'success'")
	}
	if outer := j.flow.caller; outer != nil {
		c.passed = draft.And(outer.passed, c.passed)
	}
	c.inputs = j.callInputs(called.Event("workflow_call").Inputs)
	if !j.in.InheritSecrets {
		c.secrets = map[string]string{}
		for key, v := range j.in.Secrets.Fields() {
			c.secrets[strings.ToLower(key)] = j.argument(v)
		}
	}
	callee.groups = append(slices.Clone(j.flow.groups), j.ownGroups()...)
	callee.isOnlyJob = (j.flow.groups == nil || j.flow.isOnlyJob) && len(called.Jobs) == 1 && j.total == 1
	return callee
}

// callInputs returns the value of each input that the called workflow declares.
func (j *job) callInputs(declared []workflow.Input) map[string]string {
	inputs := map[string]string{}
	for _, in := range declared {
		v, given := j.in.With.Lookup(in.Name)
		if !given {
			v = in.Default
		}
		value := j.argument(v)
		switch isText := strings.HasPrefix(value, "'") || strings.HasPrefix(value, "format("); {
		case in.Type == "string" && !isText && !strings.HasPrefix(value, "needs."):
			value = "format('{0}', " + value + ")"
		case in.Type == "string":
		case v.IsNull():
			value = map[string]string{"boolean": "false", "number": "0"}[in.Type]
		case expr.HasExpression(v): // the result may be text
			value = "fromJSON(format('{0}', " + value + " || " + map[string]string{"boolean": "false", "number": "0"}[in.Type] + "))"
		}
		if references(value) == nil {
			if constant, err := (expr.Scope{}).Expand(expr.Str(wrap(value))); err == nil && isScalar(constant) {
				value = expr.Literal(constant)
			}
		}
		inputs[strings.ToLower(in.Name)] = value
	}
	return inputs
}

// argument returns an operand for a value that the job passes.
func (j *job) argument(v expr.Value) string {
	if v.Kind() != expr.String {
		return expr.Literal(v)
	}
	value := operand(mapExpressions(v.String(), j.rewrite))
	if len(value) > maxOperand {
		j.problem("an expression is too long with the inputs of the calls in it", "simplify it")
		return "null"
	}
	return value
}

// passed rewrites a reference to an input or a secret of a call.
func (j *job) passed(ref expr.Reference, all map[string]string) (string, int) {
	if len(ref) == 1 || ref[1] == "*" {
		j.problem("an expression reads all "+ref[0]+" of a called workflow", "name each of them")
		return "", 0
	}
	return cmp.Or(all[strings.ToLower(ref[1])], "null"), 2
}

// calledOutput returns an operand for an output of a called workflow.
func (j *job) calledOutput(callee *flow, name string) string {
	inner := callee.newJob(&workflow.Job{}, nil)
	defer func() { j.out.Add(inner.out.Report) }()
	template := callee.in.Event("workflow_call").Outputs.Get(name).String()
	return operand(mapExpressions(template, func(source string) string {
		return expr.Rewrite(inner.resolve(source), func(ref expr.Reference) (string, int) {
			switch {
			case ref[0] == "needs" || ref[0] == "jobs" && (len(ref) == 1 || ref[1] == "*"):
				j.problem("the output "+draft.Quote(name)+" of a called workflow reads all its jobs, or those of its caller",
					"pass the value through an output of one of its jobs")
			case ref[0] == "jobs":
				return j.jobReference(ref, callee.converted[strings.ToLower(ref[1])])
			}
			return "", 0
		})
	}))
}
