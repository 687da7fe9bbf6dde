package pipeline

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// readInputs reads the declarations of the inputs of manual and scheduled builds.
func (r *reader) readInputs(n *yaml.Node) []Input {
	if isNull(n) {
		return nil
	}
	all, _ := r.entries(n, "inputs")
	if len(all) > maxInputs {
		r.errorf(all[maxInputs].at, "inputs: too many entries; the limit is %d", maxInputs)
		return nil
	}
	var inputs []Input
	variables := make(map[string]string)
	for _, e := range all {
		variable := variableOf(inputPrefix, e.key)
		switch {
		case !inputNames.valid(e.key, maxJobName):
			r.errorf(e.at, "inputs: invalid name %s; use up to %d letters, digits, _ and -, starting with a letter or _",
				quote(e.key), maxJobName)
		case variables[variable] != "":
			r.errorf(e.at, "inputs: %s and %s both map to the variable %s; rename one",
				quote(variables[variable]), quote(e.key), variable)
		default:
			variables[variable] = e.key
		}
		inputs = append(inputs, r.input(e))
	}
	return inputs
}

func (r *reader) input(e entry) Input {
	in := Input{Name: e.key, Type: inputTypes[0]}
	keyPath := "inputs." + short(e.key)
	if isNull(e.value) {
		return in
	}
	all, _ := r.fields(e.value, keyPath, inputSection)
	var def *entry
	for _, f := range all {
		switch f.key {
		case "type":
			if s, ok := r.keyword(f.value, keyPath+".type", inputTypes); ok {
				in.Type = s
			}
		case "default":
			def = &f
		case "required":
			r.boolean(&in.Required, f.value, keyPath+".required")
		case "options":
			in.Options = r.options(f.value, keyPath+".options")
		case "description":
			in.Description, _ = r.line(f.value, keyPath+".description", maxDescription)
		}
	}
	choice := in.Type == "choice"
	switch {
	case choice && !hasEntry(all, "options"):
		r.errorf(e.value, `%s: type "choice" requires "options"`, keyPath)
	case !choice && hasEntry(all, "options"):
		r.errorf(e.value, `%s: "options" requires "type: choice"`, keyPath)
	case choice && def == nil && !in.Required:
		r.errorf(e.value, `%s: type "choice" requires a "default" or "required: true"`, keyPath)
	}
	if in.Type == "boolean" {
		in.Default = "false"
	}
	if def != nil {
		r.inputDefault(&in, def.value, keyPath)
	}
	return in
}

func (r *reader) inputDefault(in *Input, n *yaml.Node, keyPath string) {
	s, ok := r.scalar(n, keyPath+".default", "a value")
	if !ok {
		return
	}
	if in.Type == "boolean" {
		s = lowerBoolean(s)
	}
	if err := in.Check(s); err != nil {
		r.errorf(n, "%s.default: %v", keyPath, err)
		return
	}
	in.Default, in.HasDefault = s, true
}

func (r *reader) options(n *yaml.Node, keyPath string) []string {
	items, ok := r.items(n, keyPath)
	if ok && (len(items) == 0 || len(items) > maxPaths) {
		r.errorf(n, "%s: expected 1 to %d options", keyPath, maxPaths)
		return nil
	}
	var all []string
	for _, o := range r.lines(items, keyPath, maxNameLen) {
		if slices.Contains(all, o.text) {
			r.errorf(o.at, "%s: duplicate option %s", keyPath, quote(o.text))
			continue
		}
		all = append(all, o.text)
	}
	return all
}

// Check returns an error if value is not valid for the input.
func (in Input) Check(value string) error {
	switch {
	case in.Required && value == "":
		return errors.New("a required input must not be empty")
	case len(value) > maxInputValue:
		return fmt.Errorf("the value is longer than %d bytes", maxInputValue)
	case strings.ContainsFunc(value, isControl), strings.ToValidUTF8(value, "") != value:
		return fmt.Errorf("%s contains a line break or a control character", quote(value))
	case in.Type == "number" && !isDecimal(value):
		return fmt.Errorf("expected a number, found %s", quote(value))
	case in.Type == "boolean" && value != "true" && value != "false":
		return fmt.Errorf("expected true or false, found %s", quote(value))
	case in.Type == "choice" && len(in.Options) > 0 && !slices.Contains(in.Options, value):
		return fmt.Errorf("%s", invalidChoice(value, in.Options))
	}
	return nil
}

func isDecimal(s string) bool {
	whole, fraction, dot := strings.Cut(strings.TrimPrefix(s, "-"), ".")
	return isDigits(whole) && (!dot || isDigits(fraction))
}

// CheckInputs returns an error that names each value that is invalid or undeclared, and each required input that is
// missing.
func CheckInputs(declared []Input, values map[string]string) error {
	var problems []string
	checkInputs(declared, values, true, func(_ *Input, message string) { problems = append(problems, message) })
	if len(problems) == 0 {
		return nil
	}
	if len(declared) == 0 {
		problems = append(problems, "the pipeline declares no inputs")
	}
	return errors.New(strings.Join(problems, "; "))
}

// checkInputs calls report for each value that is invalid or undeclared. If enforceRequired is set, it also reports
// missing required inputs.
func checkInputs(inputs []Input, values map[string]string, enforceRequired bool, report func(in *Input, message string)) {
	known := make(map[string]bool, len(inputs))
	var names []string
	for i := range inputs {
		in := &inputs[i]
		known[in.Name] = true
		names = append(names, in.Name)
		value, supplied := values[in.Name]
		if supplied {
			if err := in.Check(value); err != nil {
				report(in, fmt.Sprintf("input %s: %v", quote(in.Name), err))
			}
		} else if enforceRequired && in.Required && !in.HasDefault {
			report(in, fmt.Sprintf("missing required input %s", quote(in.Name)))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if known[name] {
			continue
		}
		message := fmt.Sprintf("unknown input %s", quote(name))
		if s := suggest(name, names); s != "" {
			message += fmt.Sprintf(": did you mean %q?", s)
		} else if len(names) > 0 {
			message += "; valid inputs: " + joinNames(names)
		}
		report(nil, message)
	}
}

// resolveInputs returns the value of every declared input. Required inputs are enforced only for manual and
// scheduled builds, because other events, such as a push, cannot supply values.
func (r *reader) resolveInputs(f *File, facts Facts) map[string]string {
	at := yaml.Node{Line: 1, Column: 1}
	if f.top.inputs != nil {
		at = *f.top.inputs.at
	}
	manual := facts.Manual || facts.Event == eventManual || facts.Event == eventSchedule
	checkInputs(f.requiredInputs(facts), facts.Inputs, manual, func(_ *Input, message string) { r.errorf(&at, "%s", message) })
	values := make(map[string]string, len(f.Inputs))
	for _, in := range f.Inputs {
		values[in.Name] = in.Default
		if v, ok := facts.Inputs[in.Name]; ok {
			values[in.Name] = v
		}
	}
	return values
}
