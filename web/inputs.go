package web

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// takesWithin is how long a build's page waits to know what its file declares.
const inputsTimeout = 300 * time.Millisecond

// taken is an input that a build's file declares, with what it was given.
type declaredInput struct {
	pipeline.Input
	Value string
}

// fieldPrefix sets the names of inputs apart from a form's own.
const fieldPrefix = "input."

func (p *Pages) declaredInputs(r *http.Request, b *fsm.Build) (all []declaredInput) {
	if !b.Status.Terminal() {
		return nil // it is run again when it has ended
	}
	ctx, cancel := context.WithTimeout(r.Context(), inputsTimeout)
	defer cancel()
	inputs, err := p.api.Inputs(ctx, b)
	if err != nil {
		p.log.Debug("read what inputs a build takes", "build", b.ID, "err", err) // the page has a field for all then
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

// Field is its name in a form.
func (in declaredInput) Field() string { return fieldPrefix + in.Name }

// Choices are what there is to choose from; empty where people write what they like.
func (in declaredInput) Choices() []string {
	if in.Type == "boolean" {
		return []string{"true", "false"}
	}
	return in.Options
}

// Words say what it takes.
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

// fieldInputs are those of a form that has a field for each. One that is empty is left out,
// and has its default.
func fieldInputs(form url.Values) map[string]string {
	inputs := make(map[string]string)
	for field := range form {
		if name, ok := strings.CutPrefix(field, fieldPrefix); ok && form.Get(field) != "" {
			inputs[name] = strings.ReplaceAll(form.Get(field), "\r\n", "\n")
		}
	}
	return inputs
}
