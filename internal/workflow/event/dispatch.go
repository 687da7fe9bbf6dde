package event

import (
	"cmp"
	"fmt"
	"path"
	"strings"

	"github.com/codepr/narwhal/internal/workflow"
	"github.com/codepr/narwhal/internal/workflow/expr"
	"github.com/codepr/narwhal/pipeline"
)

// FileName returns the name by which a user chooses the workflow with this path.
func FileName(file string) string { return path.Base(file) }

// Inputs returns the inputs of a workflow's workflow_dispatch in the form that a pipeline file's inputs have. ok is
// false if the workflow does not list that event.
func Inputs(wf *workflow.Workflow) (inputs []pipeline.Input, ok bool) {
	on := wf.Event(Dispatch)
	if on == nil {
		return nil, false
	}
	for _, in := range on.Inputs {
		input := pipeline.Input{
			Name: in.Name, Type: cmp.Or(in.Type, "string"), Required: in.Required, Options: in.Options,
			Description: in.Description, Default: in.Default.String(), HasDefault: in.Default.String() != "",
		}
		switch {
		case in.Type == "environment":
			input.Type = "string"
		case in.Type == "boolean": // like a check box, it always has a value
			input.Default, input.HasDefault = expr.Boolean(strings.EqualFold(input.Default, "true")).String(), true
		case in.Type == "choice" && !input.HasDefault && len(in.Options) > 0:
			input.Default, input.HasDefault = in.Options[0], true
		}
		inputs = append(inputs, input)
	}
	return inputs, true
}

// CheckInputs is pipeline.CheckInputs for the result of Inputs.
func CheckInputs(file string, declared []pipeline.Input, values map[string]string) error {
	if len(declared) == 0 && len(values) > 0 {
		return fmt.Errorf("%s declares no inputs", file)
	}
	if err := pipeline.CheckInputs(declared, values); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	return nil
}

// dispatch is Match for the workflow that a manual build names.
func dispatch(wf *workflow.Workflow, values map[string]string) Result {
	declared, ok := Inputs(wf)
	if !ok {
		return Result{Failure: wf.Path + ` cannot be started by name; add workflow_dispatch to its "on"`}
	}
	if err := CheckInputs(wf.Path, declared, values); err != nil {
		return Result{Failure: err.Error()}
	}
	result := Result{Inputs: expr.Map(), EventInputs: make(map[string]string)}
	for _, in := range declared {
		text, given := values[in.Name]
		if !given {
			text = in.Default
		}
		value := expr.Str(text) // on GitHub, a number is a string here too
		if in.Type == "boolean" {
			value = expr.Boolean(text == "true")
		}
		result.Inputs, result.EventInputs[in.Name] = result.Inputs.With(in.Name, value), text
	}
	return result
}
