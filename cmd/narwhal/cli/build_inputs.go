package cli

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// showInputs prints the values with which a build runs. It needs declared only for the defaults and the descriptions.
func showInputs(w io.Writer, values map[string]string, declared api.DeclaredInputs) {
	inputs := slices.Clone(declared.Inputs)
	for _, name := range slices.Sorted(maps.Keys(values)) {
		if !slices.ContainsFunc(inputs, func(in pipeline.Input) bool { return in.Name == name }) {
			inputs = append(inputs, pipeline.Input{Name: name})
		}
	}
	if len(inputs) == 0 {
		return
	}

	fmt.Fprintln(w)
	terminal.Row(w, "INPUT", "VALUE", "TYPE", "DESCRIPTION")
	for _, in := range inputs {
		kind := in.Type
		if len(in.Options) > 0 {
			kind = strings.Join(in.Options, "|")
		}
		terminal.Row(w, in.Name, inputValue(in, values), kind, in.Description)
	}
}

func inputValue(in pipeline.Input, values map[string]string) string {
	switch value, given := values[in.Name]; {
	case given:
		return quoteInput(value)
	case in.Default != "":
		return quoteInput(in.Default) + " (default)"
	case in.Required:
		return "(required)"
	}
	return ""
}

// inputList formats the inputs that a user has given, on one line.
func inputList(values map[string]string) string {
	var pairs []string
	for _, name := range slices.Sorted(maps.Keys(values)) {
		pairs = append(pairs, quoteInput(name)+"="+quoteInput(values[name]))
	}
	return strings.Join(pairs, " ")
}

// quoteInput quotes a text unless it is one plain word. So a value cannot pass for another, or for a second input.
func quoteInput(text string) string {
	if text != "" && fsm.ShellQuote(text) == text {
		return text
	}
	return strconv.Quote(text)
}
