package plan

// This file has the differences of a preview. Its event is only an example, and its jobs have no outputs, so some values
// are guesses. A guess neither skips nor fails a job.

import (
	"cmp"
	"slices"
	"strings"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/internal/workflow/preview"
	"github.com/codepr/narwhal/pipeline"
)

// Preview selects the files of a preview, and receives its notes.
type Preview struct {
	Files []string
	Notes preview.Notes
}

func (p *planner) previews() bool { return p.input.Preview != nil }

// exampleFacts lists the members of the github context that an example decides.
var exampleFacts = strings.Fields(`event_name ref ref_name ref_type ref_protected base_ref repository repository_owner
	server_url workflow`)

// isGuess reports whether a real build may have another value than the preview. An unset variable may be set by then.
func (d *decl) isGuess(r expr.Reference) bool {
	switch contextOf(r) {
	case "github":
		if len(r) > 2 && r[1] == "event" {
			return !d.knowsEventMember(r[2:])
		}
		return len(r) != 2 || !slices.Contains(exampleFacts, r[1])
	case "inputs":
		return d.level.guessedInputs || len(d.level.Calls) == 0 && event.Name(d.input.Work.Commit) == event.Dispatch
	case "vars":
		return d.scope.Contexts.Get(r...).IsNull()
	}
	return r[0] == "needs"
}

// activityMembers lists members of github.event that pushes, schedules and dispatches never have.
var activityMembers = strings.Fields("action comment issue label pull_request release workflow_run")

func (p *planner) knowsEventMember(path []string) bool {
	c := p.input.Work.Commit
	isAbsent := c.Activity == nil && c.Event != fsm.EventPullRequest && slices.Contains(activityMembers, path[0])
	return isAbsent || slices.Equal(path, []string{"repository", "default_branch"})
}

// guesses reports whether this is a preview, and the value of one of the job's keys is a guess.
func (d *decl) guesses(key string) bool {
	return d.previews() && slices.ContainsFunc(d.references(key), d.isGuess)
}

// previewIf adapts the results of runsIf to a preview.
func (d *decl) previewIf(runsIf jobspec.States, failure error) (jobspec.States, error) {
	condition, err := expr.ParseCondition(d.job.If, nil)
	if err != nil {
		return runsIf, failure
	}

	c, refs := d.input.Work.Commit, condition.References()
	isPolled := c.Event == fsm.EventPush && c.Delivery == "" // the real event has no more facts
	switch {
	case !slices.ContainsFunc(refs, d.isGuess), failure != nil && isPolled:
		return runsIf, failure
	case d.scope.RulesOut(condition, func(r expr.Reference) bool { return !d.isGuess(r) }):
		return 0, nil
	case runsIf != 0 && failure == nil && !refs.Reads("needs"):
		return runsIf, nil
	}

	d.conditional = true
	if condition.CallsStatus() {
		return jobspec.AllStates, nil
	}
	return jobspec.Succeeded, nil
}

// previewLabels records the labels of a job's runs-on. It returns none if they may have a part that no file states.
func (d *decl) previewLabels(job string, labels []string) []string {
	if d.references("runs-on").Reads("needs") || strings.Contains(strings.Join(labels, " "), preview.AnyText) {
		return nil
	}

	d.input.Preview.Notes.Of(job).RunsOn = labels
	return labels
}

// addNotes describes the jobs of the declaration, including those that it calls.
func (d *decl) addNotes(jobs []pipeline.Job) {
	variables := d.unsetVariables()
	title, _, _ := strings.Cut(cmp.Or(d.job.Name, d.job.ID), "${{")
	guessesTitle := d.guesses("name") || d.guesses("strategy")

	for i := range jobs {
		note := d.input.Preview.Notes.Of(jobs[i].Name)
		note.Conditional = note.Conditional || d.conditional
		note.Variables = sortedSet(append(note.Variables, variables...))
		if guessesTitle {
			note.TitlePrefix = new(d.level.Title + title)
		}
		if d.guessesEnvironment(jobs[i].Environment) {
			note.UnknownEnvironment = true
			jobs[i].Environment = ""
		}
	}
}

// guessesEnvironment reports whether name, the job's environment in the preview, is one that no file states.
func (d *decl) guessesEnvironment(name string) bool {
	template, _ := d.environment()
	isStated := name != "" && !strings.Contains(name, preview.AnyText)

	return slices.ContainsFunc(expr.ReferencesIn(template), func(r expr.Reference) bool {
		isInput := slices.Contains(r, "inputs") // an example has its default or one of its choices
		return d.isGuess(r) && !(isInput && isStated) || strings.Contains(name, preview.AnyText)
	})
}

func (d *decl) unsetVariables() (names []string) {
	w, j := d.file, d.job
	program := workflow.Program{
		Env: present(w.Env, j.Env), Defaults: present(w.Defaults, j.Defaults), Outputs: j.Outputs, Steps: j.Steps,
	}
	others := expr.ReferencesIn(j.Container, j.Environment, w.Concurrency, expr.Str(w.RunName))

	for _, r := range slices.Concat(d.planReferences(), programReferences(&program), others) {
		if r[0] == "vars" && len(r) == 2 && d.isGuess(r) {
			names = append(names, strings.ToUpper(r[1]))
		}
	}
	return names
}
