package github

import (
	"errors"
	"path"
	"strconv"
	"strings"

	"github.com/rhysd/actionlint"
	"gopkg.in/yaml.v3"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// Limits of local actions and reusable workflows, which may call each other.
const (
	maxNesting    = 5
	maxLocalCalls = 500
)

// composite is a call of a local composite action whose steps are being converted.
type composite struct {
	parent    *composite // nil if a step of the workflow calls the action
	depth     int
	dir       string
	pos       *actionlint.Pos // of the step in the workflow, where problems are reported
	prefix    string          // makes the IDs of the action's steps unique in the job
	condition condition       // of the calling step

	inputs        map[string]*actionlint.String
	callerEnv     int // the number of variables in the calling step's scope
	callerOutputs stepOutputs
}

// localAction converts the steps of a composite action of the repository in place of the calling step.
func (a *action) localAction(dir string) {
	c := &composite{parent: a.composite, dir: dir, pos: a.pos, prefix: strconv.Itoa(len(a.out.Steps)) + "_",
		condition: a.condition, callerEnv: len(a.env), callerOutputs: a.outputs}
	if c.parent != nil {
		c.pos, c.depth = c.parent.pos, c.parent.depth+1
	}
	doc, steps, err := a.flow.readAction(dir, c.depth)
	if err != nil {
		a.problem(a.pos, "cannot convert the action in "+draft.Quote(dir)+": "+err.Error(), "replace it with commands")
		clear(a.unread)
		return
	}
	if a.scope.statuses != succeeded || a.result.AllowFailure != "" || a.result.Timeout != 0 {
		a.problem(a.pos, "a timeout, a status condition or \"continue-on-error\" cannot apply to a group of steps",
			"set it on the action's steps")
	}
	c.inputs = a.compositeInputs(doc)
	for i, v := range a.env { // the calling step's variables apply to each step of the action
		if _, ok := a.result.Env.Get(v.name); ok {
			a.env[i].stored = false
		}
	}
	a.composite, a.outputs = c, stepOutputs{}
	for _, in := range steps {
		a.job.step(in)
	}
	outputs := map[string]choices{}
	for _, n := range doc.Get("outputs").List() {
		for _, output := range n.Items {
			outputs[strings.ToLower(output.Key)] = a.values(a.stringAt(output.Get("value").Text()))
		}
	}
	a.composite, a.outputs = c.parent, c.callerOutputs
	a.outputs[a.id] = func(name string) choices { return outputs[name] }
}

// compositeInputs returns the step's value, or else the default, for each input that the action declares.
func (a *action) compositeInputs(doc *source.Node) map[string]*actionlint.String {
	inputs := map[string]*actionlint.String{}
	for _, n := range doc.Get("inputs").List() {
		for _, input := range n.Items {
			name := strings.ToLower(input.Key)
			if inputs[name] = a.take(name); inputs[name] == nil {
				inputs[name] = a.stringAt(input.Get("default").Text())
			}
		}
	}
	return inputs
}

// compositeInput evaluates an input in the scope of the calling step. The result is always a string.
func (e *evaluator) compositeInput(t term, name string) choices {
	j, c := e.job, e.job.composite
	segments, err := parseTemplate(stringValue(c.inputs[name]))
	if err != nil {
		return e.fail(t, "%w", err)
	}
	env, outputs := j.env, j.outputs
	j.composite, j.env, j.outputs = c.parent, env[:c.callerEnv], c.callerOutputs
	defer func() { j.composite, j.env, j.outputs = c, env, outputs }()
	return e.then(e.template(t, segments), func(t term, v value) choices { return only(t, stringOf(v.text)) })
}

// readAction returns the metadata and the steps of a composite action.
func (w *workflow) readAction(dir string, depth int) (*source.Node, []*actionlint.Step, error) {
	if w.localCalls++; depth >= maxNesting || w.localCalls > maxLocalCalls {
		return nil, nil, errors.New("there are too many or too deeply nested calls")
	}
	file, ok := w.openLocal(dir)
	if !ok {
		return nil, nil, errors.New("the repository has no action.yml there")
	}
	docs, err := source.Parse(file)
	if err != nil {
		return nil, nil, err
	}
	if runs := docs[0].Get("runs"); runs.Get("using").Text() != "composite" || runs.Get("steps").IsNull() {
		return nil, nil, errors.New("it is not a composite action")
	}
	// actionlint parses only workflows, so the steps are wrapped in one.
	steps, err := yaml.Marshal(yamlOf(docs[0].Get("runs").Get("steps")))
	if err != nil {
		return nil, nil, err
	}
	text := "on: push\njobs:\n j:\n  runs-on: any\n  steps:\n   " + strings.ReplaceAll(string(steps), "\n", "\n   ")
	wrapper := workflow{file: source.File{Name: file.Name, Data: []byte(text)}}
	if err := wrapper.parse(); err != nil {
		return nil, nil, err
	}
	if len(wrapper.syntax) > 0 {
		return nil, nil, errors.New(wrapper.syntax[0].Message)
	}
	return docs[0], wrapper.in.Jobs["j"].Steps, nil
}

func yamlOf(n *source.Node) *yaml.Node {
	out := &yaml.Node{Kind: yaml.ScalarNode, Value: n.Value}
	switch {
	case n.Kind == source.List:
		out.Kind = yaml.SequenceNode
	case n.Kind == source.Map:
		out.Kind = yaml.MappingNode
	case n.Quoted:
		out.Style = yaml.DoubleQuotedStyle
	}
	for _, item := range n.Items {
		if n.Kind == source.Map {
			out.Content = append(out.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: item.Key})
		}
		out.Content = append(out.Content, yamlOf(item))
	}
	return out
}

// openLocal reads the workflow, or the metadata of the action, that a local "uses" names.
func (w *workflow) openLocal(uses string) (source.File, bool) {
	for _, name := range []string{"action.yml", "action.yaml", ""} {
		if file, err := source.Open(w.repo, path.Join(uses, name)); err == nil {
			return file, true
		}
	}
	return source.File{}, false
}

// localText returns the text of a file, followed by that of the local actions and workflows that it uses.
func (w *workflow) localText(file source.File, seen map[string]bool) string {
	seen[file.Name] = true
	text := string(file.Data)
	for _, rest := range strings.Split(text, "uses:")[1:] {
		uses := strings.TrimLeft(rest, ` '"`) + "\n"
		uses = uses[:strings.IndexAny(uses, " '\",}\n")]
		if !strings.HasPrefix(uses, "./") || seen[uses] || len(seen) > maxLocalCalls {
			continue
		}
		seen[uses] = true
		if used, ok := w.openLocal(uses); ok && !seen[used.Name] {
			text += "\n" + w.localText(used, seen)
		}
	}
	return text
}
