package preview

import (
	"bytes"
	"errors"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/event"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// Messages returns the text of each error in err, which may be nil.
func Messages(err error) (all []string) {
	list, ok := errors.AsType[pipeline.Errors](err)
	if !ok && err != nil {
		return []string{err.Error()}
	}

	for _, e := range list {
		all = append(all, e.Error())
	}
	return all
}

// OfWorkflow describes a workflow file. head is a push of the default branch. The workflow's filters may reject some of
// the examples.
func OfWorkflow(head fsm.Commit, path string, data []byte) File {
	w, errs := workflow.Read(path, data)
	if len(errs) > 0 {
		return File{Path: path, Errors: Messages(errs)}
	}

	file := File{Path: path, Uses: usesIn(string(data))}
	e := &examples{head: head}
	for _, on := range w.On {
		if reason := on.WhyNoStart(); reason != "" {
			file.Unsupported = append(file.Unsupported, strings.TrimPrefix(reason, "on: "))
		} else {
			e.ofEvent(w, on)
		}
	}
	if w.Event(event.Push) != nil {
		e.testedRefs(string(data))
	}

	file.Examples = e.all
	return file
}

func (e *examples) ofEvent(w *workflow.Workflow, on workflow.Event) {
	branches := on.Filters["branches"]
	switch on.Name {
	case event.Push:
		e.pushes()
		e.refs(branchPrefix, branches...)
		e.refs(tagPrefix, on.Filters["tags"]...)
		if len(on.Filters["tags-ignore"]) > 0 {
			e.refs(tagPrefix, anyName)
		}
	case event.PullRequest:
		e.pullRequest(branches)
	case event.MergeGroup:
		example := e.pullRequest(branches)
		example.Name, example.Refs = on.Name, "" // a merge queue can have the code of forks
		example.Commit.Ref = branchPrefix + "gh-readonly-queue/" + example.Commit.Base + "/pr-1-" + e.head.SHA
	case event.Schedule:
		for _, s := range on.Schedules {
			example := e.onDefaultBranch(on.Name, fsm.EventSchedule)
			example.Commit.Workflow, example.Commit.Cron = w.Path, s.Cron
		}
	case event.Dispatch:
		e.dispatches(w)
	}

	subscriptions := event.Subscriptions(&workflow.Workflow{On: []workflow.Event{on}}, nil)
	for i := range subscriptions { // they have only the prefixes of the patterns
		subscriptions[i].Subjects, subscriptions[i].Branches = positive(on.Filters["workflows"]), branches
	}
	e.activities(subscriptions)
}

// dispatches adds a dispatch with the default inputs, and one for each choice that may select an environment or a runner.
func (e *examples) dispatches(w *workflow.Workflow) {
	inputs, _ := event.Inputs(w)
	e.manual(event.Dispatch, w.Path, inputs)

	var refs expr.References
	for _, j := range w.Jobs {
		refs = append(refs, expr.ReferencesIn(j.Environment, j.RunsOn, j.With)...)
	}
	for _, in := range inputs {
		if !refs.Reads("inputs", in.Name) && !refs.Reads("github", "event", "inputs", in.Name) {
			continue
		}
		for _, option := range in.Options {
			if option != in.Default {
				e.manual(event.Dispatch, w.Path, inputs).Inputs[in.Name] = option
			}
		}
	}
}

// expression matches the expressions and the conditions of a pipeline file.
var expression = lazyregexp.New(`\$\{\{.*?\}\}|\bif: .*`)

// OfPipeline is OfWorkflow for a valid pipeline.
func OfPipeline(head fsm.Commit, path string, f *pipeline.File, subscriptions activity.Subscriptions) File {
	text, err := f.Expand()
	expressions := strings.Join(slices.Concat(expression.FindAllStringSubmatch(string(text), -1)...), "\n")

	e := &examples{head: head}
	e.pushes()
	e.pullRequest(nil)
	e.testedRefs(expressions)
	e.manual(string(fsm.EventManual), "", f.Inputs)
	e.activities(subscriptions)
	for _, s := range f.Schedules {
		example := e.add(event.Schedule, fsm.EventSchedule, branchPrefix+s.Branch, branchPrefix+s.Branch)
		example.Commit.Pipeline, example.Inputs = s.Pipeline, s.Inputs
	}

	documents := yaml.NewDecoder(bytes.NewReader(text))
	for document := new(yaml.Node); documents.Decode(document) == nil; document = new(yaml.Node) {
		e.refsInWhen(document, "", false)
	}
	if !slices.ContainsFunc(e.all, func(other Example) bool { return other.Commit.Event == fsm.EventTag }) {
		e.refs(tagPrefix, anyName)
	}
	return File{Path: path, IsPipeline: true, Errors: Messages(err), Examples: e.all, Uses: usesIn(expressions)}
}

// refsInWhen adds a push for each branch and tag that a "when" in n names. key is the key of n, or of its list.
func (e *examples) refsInWhen(n *yaml.Node, key string, inWhen bool) {
	prefix := map[string]string{"branch": branchPrefix, "tag": tagPrefix}[key]
	if inWhen && prefix != "" && !strings.Contains(n.Value, "$") {
		e.refs(prefix, strings.ReplaceAll(n.Value, "?", "*"))
	}

	for i, child := range n.Content {
		if n.Kind != yaml.MappingNode {
			e.refsInWhen(child, key, inWhen)
		} else if i%2 == 1 {
			e.refsInWhen(child, n.Content[i-1].Value, key == "when")
		}
	}
}
