package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

func (r *reader) steps(n *yaml.Node, defaults stepDefaults, facts *Facts) []Step {
	items, ok := r.items(n, "steps")
	if !ok {
		return nil
	}
	if len(items) == 0 {
		r.errorf(n, "steps: must not be empty; add at least one step")
	}
	indexes := make(map[string][]int) // step indexes by unexpanded name
	var steps []Step
	for i, item := range items {
		all, ok := r.fields(item, "step", stepSection)
		step := Step{Name: fmt.Sprintf("step-%d", i+1), Shell: defaults.shell}
		if ok {
			vs, own, outer := r.variables(all), r.ownStepKeys(all), r.scope.env
			sc := r.scope.withEnv(vs)
			if len(vs) > 0 {
				step.Env = make(map[string]string)
				r.resolveLayer(sc, sc.env, step.Env)
				step.SecretEnv = r.secretEnv(sc, r.scope.env)
			}
			r.withScope(sc, func() { r.step(&step, item, own, facts) })
			r.withScope(sc, func() { r.stepContainer(&step, own, defaults.host) })
			r.stepNeeds(&step, all, indexes, i, items)
			r.withScope(sc, func() { r.stepRuntime(&step, steps, item, all, outer) })
		}
		rawName := step.Name
		for _, e := range all {
			if e.key == "name" {
				rawName = e.value.Value
			}
		}
		sameName := func(j int) bool { return facts != nil || slices.Contains(indexes[rawName], j) } // Read compares unexpanded names
		duplicate := false
		for j := range steps {
			duplicate = duplicate || steps[j].When.Manual && steps[j].Name == step.Name && sameName(j)
		}
		indexes[rawName] = append(indexes[rawName], i)
		if step.When.Manual && duplicate {
			r.errorf(item, "when: two manual steps are named %s; steps are approved by name, so give each a unique name",
				quote(step.Name))
		}
		steps = append(steps, step)
	}
	r.checkCheckpoints(steps, items)
	return steps
}

// step reads a step. The caller has set the step's scope.
func (r *reader) step(step *Step, n *yaml.Node, all []entry, facts *Facts) {
	if i := slices.IndexFunc(all, func(e entry) bool { return e.key == "name" }); i >= 0 { // "when" needs it
		if s, ok := r.line(all[i].value, "name", maxNameLen); ok {
			step.Name = s
		}
	}

	var command *entry
	for _, e := range all {
		switch e.key {
		case "command", "commands":
			if command != nil {
				r.errorf(e.at, `step: set only one of "command" and "commands"`)
				continue
			}
			command = &e
			step.Command = r.command(e.value, e.key)
		default:
			r.stepSetting(step, e, facts)
		}
	}
	if len(step.Command) > 0 && r.scope.static {
		r.warnIgnoredLister(command.value, command.key, step.Shell)
	}
	if r.buildStep(step, all) {
		return
	}
	if step.Plugin != nil {
		r.checkPluginStep(step, n, all)
		return
	}
	if command == nil && !r.hasOtherProgram(n) {
		hint := ""
		if slices.ContainsFunc(all, func(e entry) bool { return e.key == "image" }) {
			hint = `; to run the image as a plugin, add "settings: {}"`
		}
		r.errorf(n, `step %s: missing required key "command"%s`, quote(step.Name), hint)
	}
}

func (r *reader) stepSetting(step *Step, e entry, facts *Facts) {
	switch e.key {
	case "when":
		result := r.stepWhen(step.Name, e.value, facts)
		step.When, step.Skip = result.When, result.skip
	case "image":
		step.Image, _ = r.image(e.value)
	case "settings":
		step.Plugin = r.plugin(e.value)
	case "dependencies":
		step.Dependencies = r.dependencies(e.value)
	case "secrets":
		step.Secrets = r.secrets(e.value)
	case "timeout":
		setParsed(r, &step.Timeout, e, "timeout", "a duration", parseTimeout)
	case "retry":
		step.Retry = r.retry(e.value, false)
	case "allow_failure":
		r.boolean(&step.AllowFailure, e.value, "allow_failure")
	case "checkpoint":
		r.boolean(&step.Checkpoint, e.value, "checkpoint")
	case "shell":
		r.shell(&step.Shell, e)
	}
}

// stepNeeds converts the names in a step's "needs" to step indexes. It compares unexpanded names.
func (r *reader) stepNeeds(step *Step, all []entry, earlier map[string][]int, i int, items []*yaml.Node) {
	for _, e := range all {
		if e.key != "needs" {
			continue
		}
		step.Parallel = true
		list, _ := r.items(e.value, "needs")
		for _, item := range list {
			need, ok := r.rawScalar(item, "needs", "the name of a step")
			if !ok {
				continue
			}
			indexes := earlier[need]
			switch {
			case len(indexes) == 1 && slices.Contains(step.Needs, indexes[0]):
				r.errorf(item, "needs: duplicate entry %s", quote(need))
			case len(indexes) == 1:
				step.Needs = append(step.Needs, indexes[0])
			case len(indexes) > 1:
				r.errorf(item, "needs: %d steps are named %s; give each a unique name", len(indexes), quote(need))
			default:
				r.errorf(item, "needs: %s", unknownStepMessage(need, earlier, items[i:]))
			}
		}
	}
}

// unknownStepMessage explains why need is not the name of an earlier step. remaining holds the current step and all
// later steps.
func unknownStepMessage(need string, earlier map[string][]int, remaining []*yaml.Node) string {
	for i, item := range remaining {
		if stepName(item) != need {
			continue
		}
		if i == 0 {
			return fmt.Sprintf("step %s cannot depend on itself", quote(need))
		}
		return fmt.Sprintf("step %s is defined later; a step can depend only on earlier steps, so move it above this one", quote(need))
	}
	var names []string
	for n := range earlier {
		names = append(names, n)
	}
	slices.Sort(names)
	if s := suggest(need, names[:min(len(names), maxSuggested)]); s != "" {
		return fmt.Sprintf("no earlier step is named %s: did you mean %q?", quote(need), s)
	}
	return fmt.Sprintf("no earlier step is named %s", quote(need))
}

// stepName returns a step's unexpanded name, or "".
func stepName(step *yaml.Node) string {
	step = resolve(step)
	if step.Kind != yaml.MappingNode {
		return ""
	}
	for i := 0; i+1 < len(step.Content); i += 2 {
		if resolve(step.Content[i]).Value == "name" {
			return resolve(step.Content[i+1]).Value
		}
	}
	return ""
}

// command reads a string or a list of strings. None may be blank.
func (r *reader) command(n *yaml.Node, keyPath string) []string {
	lines := []*yaml.Node{n}
	if n.Kind == yaml.SequenceNode {
		var ok bool
		if lines, ok = r.items(n, keyPath); !ok {
			return nil
		}
		if lines = r.flatten(lines, keyPath); len(lines) == 0 {
			r.errorf(n, "%s: must not be empty", keyPath)
		}
	}
	expected := "a string or a list of strings"
	if n.Kind == yaml.SequenceNode {
		expected = "a string"
	}
	var all []string
	size := -1
	for _, line := range lines {
		if s, ok := r.shellText(line, keyPath, expected); ok {
			all = append(all, s)
			size += len("\n") + len(s)
		}
	}
	r.checkScriptSize(n, keyPath, size)
	return all
}

// checkScriptSize checks that a script is small enough to pass to a shell as one argument.
func (r *reader) checkScriptSize(n *yaml.Node, keyPath string, size int) {
	if size > MaxScript {
		r.errorf(n, "%s: the script is %d bytes; the limit is %d (%d KiB), so move it into a file in the repository",
			keyPath, size, MaxScript, MaxScript>>10)
	}
}

// shellText reads a shell script, warns about common mistakes and rewrites its references with shellRefs.
func (r *reader) shellText(n *yaml.Node, keyPath, expected string) (string, bool) {
	s, ok := r.rawScalar(n, keyPath, expected)
	if !ok {
		return "", false
	}
	if strings.TrimSpace(s) == "" {
		r.errorf(n, "%s: must not be empty", keyPath)
		return "", false
	}
	if found, replacement := findExpression(s); found != "" {
		r.warnf(n, "%s: %s: a command has no expressions, and the shell cannot expand this; write %s", keyPath, quote(found), replacement)
	}
	r.warnIgnoredNegation(n, keyPath, s)
	r.warnIgnoredAndList(n, keyPath, s)
	s, err := shellRefs(r.restoreBang(n, s), r.scope.shellVariable)
	if err != nil {
		r.errorf(n, "%s: %v", keyPath, err)
		return "", false
	}
	return s, true
}

func (r *reader) dependencies(n *yaml.Node) []string {
	if isNull(n) {
		return nil // an empty "dependencies:" is valid
	}
	var all []string
	for _, d := range r.names(n, "dependencies") {
		if !IsPackage(d.text) {
			r.errorf(d.at, "dependencies: %s is not a valid package name", quote(d.text))
			continue
		}
		if !slices.Contains(all, d.text) {
			all = append(all, d.text)
		}
	}
	return all
}
