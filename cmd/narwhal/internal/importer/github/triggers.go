package github

import (
	"slices"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// workflowInput is the input that selects the workflow of a manual or scheduled build.
const workflowInput = "workflow"

// trigger is an entry of "on".
type trigger struct {
	term
	filters draft.Condition
}

func (w *workflow) addTrigger(on events, filters draft.Condition, tests ...test) {
	w.triggers = append(w.triggers, trigger{term{events: on, statuses: anyStatus, tests: tests}, filters})
}

func (w *workflow) events() (all events) {
	for _, t := range w.triggers {
		all |= t.events
	}
	return all
}

func (w *workflow) readTriggers() {
	for _, event := range w.in.On {
		switch e := event.(type) {
		case *actionlint.WebhookEvent:
			w.webhook(e)
		case *actionlint.ScheduledEvent:
			w.addTrigger(onSchedule, draft.Condition{})
		case *actionlint.WorkflowDispatchEvent:
			w.addTrigger(onManual, draft.Condition{})
			w.readInputs(e)
		case *actionlint.WorkflowCallEvent:
			if len(w.in.On) == 1 {
				w.Problem(w.at(e.Pos), "a reusable workflow starts no builds", "import the workflow that calls it")
			} else {
				w.Note(w.at(e.Pos), `"workflow_call" is left out: it starts no build by itself`)
			}
		default:
			w.unsupportedEvent(event.EventName(), w.doc.Get("on").At())
		}
	}
	if len(w.triggers) == 0 { // each job has a problem, and must fail in some build
		w.addTrigger(anyEvent, draft.Condition{})
	}
}

func (w *workflow) unsupportedEvent(name string, at draft.Pos) {
	fix := `start the build with "narwhal start" or the API`
	if name == "release" {
		fix = `use "when: {event: tag}" if each tag is a release`
	}
	w.Problem(at, "narwhal starts no builds for the event "+draft.Quote(name), fix)
}

func (w *workflow) webhook(e *actionlint.WebhookEvent) {
	branches, paths := patternsOf(e.Branches, e.BranchesIgnore), w.globs(patternsOf(e.Paths, e.PathsIgnore))
	switch name := e.Hook.Value; name {
	case "push":
		tags := patternsOf(e.Tags, e.TagsIgnore)
		if branches != nil || tags == nil {
			globs, tests := w.nameFilter("NARWHAL_BRANCH", branches)
			w.addTrigger(onPush, draft.Condition{Branches: globs, Paths: paths}, tests...)
		}
		if tags != nil || branches == nil {
			globs, tests := w.nameFilter("NARWHAL_TAG", tags)
			w.addTrigger(onTag, draft.Condition{Tags: globs}, tests...)
		}
	case "pull_request":
		w.pullRequestTypes(e)
		globs, tests := w.nameFilter("NARWHAL_BASE", branches)
		w.addTrigger(onPullRequest, draft.Condition{Branches: globs, Paths: paths}, tests...)
	case "merge_group":
		w.mergeQueue = true
		for i, b := range branches {
			branches[i].text = mergeQueue + b.text + "/*"
		}
		queues := choose(branches == nil, []draft.Text{mergeQueue + "**"}, w.globs(branches))
		w.addTrigger(onPush, draft.Condition{Branches: queues})
	default:
		w.unsupportedEvent(name, w.at(e.Hook.Pos))
	}
}

func (w *workflow) pullRequestTypes(e *actionlint.WebhookEvent) {
	needed := 0
	for _, t := range e.Types {
		switch t.Value {
		case "opened", "synchronize":
			needed++
		case "reopened":
		case "ready_for_review":
			w.Note(w.at(t.Pos), `"ready_for_review" is left out: the commit was already built in the draft`)
		default:
			w.unsupportedEvent("pull_request: "+t.Value, w.at(t.Pos))
		}
	}
	if len(e.Types) > 0 && needed < 2 {
		w.Problem(w.at(e.Pos), "narwhal builds a pull request both when it is opened and when it changes",
			"check that the job may run in both cases")
	}
}

func (w *workflow) readInputs(e *actionlint.WorkflowDispatchEvent) {
	w.inputs = e.Inputs
	for _, in := range inOrder(e.Inputs, func(in *actionlint.DispatchInput) *actionlint.Pos { return in.Name.Pos }) {
		out := draft.Input{Name: strings.ToLower(in.Name.Value), Default: stringValue(in.Default),
			Description: strings.Join(strings.Fields(stringValue(in.Description)), " "),
			Type: map[actionlint.WorkflowDispatchEventInputType]string{
				actionlint.WorkflowDispatchEventInputTypeNumber:  "number",
				actionlint.WorkflowDispatchEventInputTypeBoolean: "boolean",
				actionlint.WorkflowDispatchEventInputTypeChoice:  "choice",
			}[in.Type]}
		for _, option := range in.Options {
			out.Options = append(out.Options, option.Value)
		}
		if in.Default == nil && len(out.Options) > 0 {
			out.Default = out.Options[0]
		}
		out.Required = in.Required != nil && in.Required.Value && out.Default == "" && out.Type != "boolean"
		if out.Required && (!w.alone || w.doc.Get("on").Get("schedule") != nil) {
			out.Required = false
			w.Note(w.at(in.Name.Pos), "the input "+out.Name+" is optional, because other builds share the inputs")
		}
		w.addInput(out, in.Name.Pos)
	}
}

func (w *workflow) addInput(in draft.Input, pos *actionlint.Pos) {
	i := slices.IndexFunc(w.out.Inputs, func(old draft.Input) bool { return old.Name == in.Name })
	if i < 0 {
		w.out.Inputs = append(w.out.Inputs, in)
		return
	}
	old := w.out.Inputs[i]
	if old.Type != in.Type || old.Default != in.Default || !slices.Equal(old.Options, in.Options) {
		w.Problem(w.at(pos), "another workflow defines the input "+draft.Quote(in.Name)+" differently",
			"rename one of them")
	}
}

// selectWorkflow adds the schedules. If several workflows have manual or scheduled builds, an input selects one.
func selectWorkflow(p *draft.Pipeline, all []*workflow) {
	all = slices.DeleteFunc(slices.Clone(all), func(w *workflow) bool { return w.events()&(onManual|onSchedule) == 0 })
	var names []string
	for _, w := range all {
		name := draft.Unique(w.id(), func(name string) bool { return slices.Contains(names, name) })
		names = append(names, name)
		var inputs []draft.Pair
		if len(all) > 1 {
			inputs = []draft.Pair{{Name: workflowInput, Value: draft.Lit(name)}}
		}
		for i, t := range w.triggers {
			if inputs != nil && (t.events == onManual || t.events == onSchedule) {
				w.triggers[i].term = t.and(test{subject: ref("inputs." + workflowInput), operand: draft.Lit(name)})
			}
		}
		for _, s := range w.doc.Get("on").Get("schedule").List() {
			p.Schedules = append(p.Schedules,
				draft.Schedule{Cron: s.Get("cron").Text(), Timezone: s.Get("timezone").Text(), Inputs: inputs})
		}
	}
	if len(all) > 1 {
		all[0].addInput(draft.Input{Name: workflowInput, Type: "choice", Options: names, Required: true,
			Description: "The workflow to run"}, nil)
	}
}

// writeWhen combines the workflow's triggers with the job's condition.
func (j *job) writeWhen(c condition) {
	for _, t := range c {
		unfiltered := t.on(0)
		for _, tr := range j.flow.triggers {
			both := within(t, choices{{term: tr.term}})
			switch f := tr.filters; {
			case len(both) == 0:
			case f.Branches == nil && f.Tags == nil && f.Paths == nil && tr.tests == nil:
				unfiltered.events |= both[0].events
			default:
				j.out.When = append(j.out.When, j.when(both[0].term, anyEvent, f))
			}
		}
		if !unfiltered.empty() {
			j.out.When = append(j.out.When, j.when(unfiltered, anyEvent, draft.Condition{}))
		}
	}
	if j.out.When == nil {
		j.out.When = draft.Never()
		j.out.Note(j.out.Pos, "the job's condition is false for all events of its workflow")
	}
}
