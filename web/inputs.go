package web

import (
	"context"
	"maps"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// inputsTimeout limits how long the build page waits for the declared inputs.
const inputsTimeout = 300 * time.Millisecond

// declaredInput is an input that a pipeline file declares, with its value in the build.
type declaredInput struct {
	pipeline.Input
	Value string
}

// fieldPrefix distinguishes input fields from a form's other fields.
const fieldPrefix = "input."

func (p *Pages) declaredInputs(r *http.Request, b *fsm.Build) (all []declaredInput) {
	if !b.Status.Terminal() && b.Outcome() != fsm.AwaitingApproval {
		return nil // they are for a retry or an approval
	}
	ctx, cancel := context.WithTimeout(r.Context(), inputsTimeout)
	defer cancel()
	inputs, err := p.api.Inputs(ctx, b)
	if err != nil {
		p.log.Debug("read declared inputs", "build", b.ID, "error", err) // the page falls back to a single text area
	}
	for _, in := range inputs {
		value, ok := b.Inputs[in.Name]
		if !ok {
			value = in.Default
		}
		all = append(all, declaredInput{in, value})
	}
	return all
}

// InputValues returns the inputs with which the build runs. It has the defaults too, if the page has read them.
func (v *buildPage) InputValues() map[string]string {
	values := make(map[string]string)
	for _, in := range v.Declared {
		values[in.Name] = in.Value
	}
	maps.Copy(values, v.Build.Inputs)
	return values
}

// Field returns the input's form field name.
func (in declaredInput) Field() string { return fieldPrefix + in.Name }

// Choices returns the allowed values, or nothing for a free-text input.
func (in declaredInput) Choices() []string {
	if in.Type == "boolean" {
		return []string{"true", "false"}
	}
	return in.Options
}

// Summary describes the input's type, whether it is required, and its default.
func (in declaredInput) Summary() string {
	parts := []string{in.Type}
	if len(in.Options) > 0 {
		parts = []string{"one of " + strings.Join(in.Options, ", ")}
	}
	if in.Required {
		parts = append(parts, "required")
	}
	if in.Default != "" {
		parts = append(parts, "default "+in.Default)
	}
	return strings.Join(parts, "; ")
}

// fieldInputs returns the inputs from a form with one field per input. Empty fields are omitted, so that their
// defaults apply.
func fieldInputs(form url.Values) map[string]string {
	inputs := make(map[string]string)
	for field := range form {
		if name, ok := strings.CutPrefix(field, fieldPrefix); ok && form.Get(field) != "" {
			inputs[name] = strings.ReplaceAll(form.Get(field), "\r\n", "\n")
		}
	}
	return inputs
}
