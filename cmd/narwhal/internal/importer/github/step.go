package github

import (
	"cmp"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/dockerinputs"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/lint"
	"github.com/codepr/narwhal/pipeline"
)

var expressionMarks = lazyregexp.New(`\$\{\{\s*|\s*\}\}`)

func (j *job) step(in workflow.Step) {
	j.at = j.flow.at(in.Pos)
	title, _, _ := strings.Cut(strings.TrimSpace(cmp.Or(in.Name, in.Run)), "\n")
	if in.Name == "" && in.Uses != "" {
		title, _, _ = strings.Cut(in.Uses, "@")
	}
	out := j.out.AddStep(expressionMarks.ReplaceAllString(title, ""))
	out.ID, out.If = in.ID, j.condition(in.If)
	out.AllowFailure, out.Timeout = j.allowFailure(in.ContinueOnError), j.minutes(in.TimeoutMinutes)
	j.setVariables(&out.Env, in.Env)
	j.out.Docker = j.out.Docker || j.needsEngine(in, 0) && !j.flow.in.HasEngine(j.in)
	if in.Uses != "" {
		j.action(out, in)
		return
	}
	defaultOf := func(key string) string {
		return cmp.Or(j.in.Defaults.Get("run", key).String(), j.flow.in.Defaults.Get("run", key).String())
	}
	if j.in.Defaults.Get("run").Kind() == expr.String {
		j.problem(`"defaults" is an expression`, `set "shell" and "workdir" in the step`)
	}
	out.Run = j.script(in.Run)
	if strings.TrimSpace(out.Run) == "" {
		out.Run = "true"
	}
	out.Shell = j.text(expr.Str(cmp.Or(in.Shell, defaultOf("shell"))))
	out.Workdir = j.text(expr.Str(cmp.Or(in.WorkingDirectory, defaultOf("working-directory"))))
}

func (j *job) action(out *draft.Step, in workflow.Step) {
	out.Uses, out.With = in.Uses, j.pairs("with", in.With)
	uses, _ := jobspec.ParseUses(in.Uses) // UnsupportedIn has reported an invalid one
	for _, e := range j.flow.top.lintErrors {
		inAction := (uses.Local || uses.Self) && slices.Contains(lint.ActionFiles, path.Base(e.File))
		if inAction || e.File == j.flow.in.Path && e.Line == in.Pos.Line && e.Column == in.Pos.Column {
			addErrors(&j.out.Report, pipeline.Errors{e})
		}
	}
	if uses.Repo != "" && uses.Server == "" && j.flow.isIn(".forgejo") {
		out.Uses = "https://data.forgejo.org/" + in.Uses
	}
	if jobspec.IsCheckout(in.Uses) && j.flow.top.in.Event("pull_request") != nil {
		j.out.Clone.Merge = true
	}
	if name, ok := artifactName(in); ok {
		j.checkArtifact(name)
	}
}

// needsEngine reports whether a step, or a step of its local action, needs Docker for more than narwhal's image builder
// can do.
func (j *job) needsEngine(in workflow.Step, depth int) bool {
	if action := dockerinputs.ActionOf(in.Uses); action != "" {
		for name, v := range in.With.Fields() {
			if expr.HasExpression(v) {
				v = expr.Str("true") // it may be any value, and this one is valid for "load"
			}
			if _, needs := errors.AsType[dockerinputs.EngineError](action.Check(expr.Map().With(name, v))); needs {
				return true
			}
		}
		return false
	}
	uses, _ := jobspec.ParseUses(in.Uses)
	for _, name := range lint.ActionFiles {
		if file, err := source.Open(j.flow.repo, path.Join(uses.Path, name)); uses.Local && err == nil && depth < 2 {
			action, _ := workflow.ReadAction(file.Name, file.Data) // lintErrors has its errors
			return action != nil && slices.ContainsFunc(action.Steps, func(s workflow.Step) bool { return j.needsEngine(s, depth+1) })
		}
	}
	return in.EngineUse() != ""
}

// artifactName returns the name that a step uploads or downloads. It is empty if the step downloads several.
func artifactName(in workflow.Step) (name string, ok bool) {
	if name = in.With.Get("name").String(); strings.Contains(in.Uses, "/upload-artifact@") {
		return cmp.Or(name, "artifact"), true
	}
	return name, strings.Contains(in.Uses, "/download-artifact@")
}

// checkArtifact reports a step that may meet an artifact of another workflow, because the two become one run.
func (j *job) checkArtifact(name string) {
	top := j.flow.top
	sharesBuilds := func(e workflow.Event) bool {
		return top.in.Event(e.Name) != nil && e.Name != dispatch && e.Schedules == nil
	}
	conflicts := func(in workflow.Step) bool {
		other, ok := artifactName(in)
		return ok && other != "" && (name == "" || name == other)
	}
	for _, other := range j.flow.flows {
		if other != top && slices.ContainsFunc(other.in.On, sharesBuilds) &&
			slices.ContainsFunc(other.in.Jobs, func(in workflow.Job) bool { return slices.ContainsFunc(in.Steps, conflicts) }) {
			j.problem("the step would also see an artifact of "+other.in.Path, "give each workflow its own names of artifacts")
		}
	}
}
