package github

import (
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// readGroup converts the workflow's "concurrency".
func (f *flow) readGroup() {
	j := f.newJob(&workflow.Job{}, nil)
	groups := j.group(f.in.Concurrency)
	f.Add(j.out.Report)
	switch {
	case f.caller != nil:
		f.groups = append(f.groups, groups...)
	case len(f.flows) == 1 && groups != nil:
		f.out.Concurrency = groups[0]
	default:
		f.groups, f.isOnlyJob = groups, len(f.in.Jobs) == 1
	}
}

// ownGroups returns the groups of the job's "concurrency" and "max-parallel".
func (j *job) ownGroups() []draft.Concurrency {
	j.at = j.keyPos("concurrency")
	groups := j.group(j.in.Concurrency)
	limit := int(j.rows[0].Get("strategy", "max-parallel").Float())
	if _, isSet := j.in.Strategy.Lookup("max-parallel"); isSet && (j.dynamic || limit < j.total) {
		name := draft.Ref("NARWHAL_REPO") + "/" + draft.Ref("NARWHAL_BUILD") + "/" + draft.Lit(j.flow.jobName(j.in.ID))
		groups = append(groups, draft.Concurrency{Group: name, Limit: limit})
	}
	return groups
}

// concurrency sets the job's group. A job of narwhal has at most one, and shares it with no other job of its build.
func (j *job) concurrency() {
	groups := j.ownGroups()
	for _, g := range j.flow.groups {
		switch {
		case j.flow.isOnlyJob && j.total == 1 && !j.dynamic && groups == nil:
			groups = append(groups, g)
		case g.CancelInProgress == "":
			j.problem("a concurrency group of the workflow or its caller cannot hold several jobs together",
				"import this workflow alone into a file in .narwhal/, or set the group on each job")
		case groups == nil && !j.dynamic:
			g.Group += "/" + draft.Lit(j.out.Name)
			for _, c := range j.columns {
				g.Group += "/" + draft.Ref("matrix."+c.name)
			}
			groups = append(groups, g)
		default:
			j.note("the workflow's concurrency is left out for this job, so older builds finish it")
		}
	}
	if len(groups) > 1 {
		j.problem("the job needs several concurrency groups, and narwhal allows one", `choose one in "concurrency"`)
	}
	if len(groups) > 0 {
		j.out.Concurrency = groups[0]
	}
}

// These expressions match the ways to name a build's branch, tag or pull request. perPullRequest fits no other event.
var (
	pullRequestName = `github\.(head_ref|event\.number|event\.pull_request\.(number|id|head\.(ref|label)))`
	perRef          = lazyregexp.New(`\$\{\{\s*(` + pullRequestName + `\s*\|\|\s*)*github\.ref(_name)?\s*\}\}`)
	perPullRequest  = lazyregexp.New(`\$\{\{\s*` + pullRequestName + `\s*(\|\|[^}]*)?\}\}`)
)

// group converts a "concurrency". The result has at most one element.
func (j *job) group(v expr.Value) []draft.Concurrency {
	name, cancel := v.String(), v.Get("cancel-in-progress")
	if v.Kind() == expr.Object {
		name = v.Get("group").String()
	}
	name = perRef.ReplaceAllLiteralString(name, wrap("github.ref"))
	if on := j.flow.top.in.On; len(on) == 1 && on[0].Name == "pull_request" {
		name = perPullRequest.ReplaceAllLiteralString(name, wrap("github.ref"))
	}
	values := j.flow.values
	if j.in.ID == "" || cancel.Truthy() { // a whole build cannot wait for a job, and a cancellation is not worth one
		values = nil
	}
	text, ok := j.planned("group", expr.Str(strings.TrimSpace(name)), values)
	switch {
	case v.IsNull():
		return nil
	case !ok && cancel.Truthy():
		j.note(`"concurrency" is left out: no reference has the value of its group; older builds are not canceled`)
		return nil
	case !ok:
		j.problem("no reference has the value of the concurrency group "+draft.Quote(name), `write it in "concurrency"`)
		return nil
	}
	out := draft.Concurrency{Group: draft.Ref("NARWHAL_REPO") + "/" + text}
	if all := j.perRow(cancel); all == nil {
		j.note(`"cancel-in-progress" is left out, because it depends on the build; newer builds wait instead`)
	} else if j.constant("cancel-in-progress", cancel).String() == "true" {
		out.CancelInProgress = "true"
	}
	return []draft.Concurrency{out}
}
