package cli

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"text/template"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// outputSection is the title of the output flags in help.
const outputSection = "Output flags"

// addColorFlag adds --color to cmd.
func (r *remote) addColorFlag(cmd *cobra.Command) {
	help.AddSection(cmd.Flags(), outputSection, func(f *pflag.FlagSet) {
		f.StringVar(&r.color, "color", "auto",
			"when to use color: auto (on a terminal, unless NO_COLOR is set), always or never")
	})
}

// withJSON adds --json and --template to a command that prints data, and returns the command.
func (r *remote) withJSON(cmd *cobra.Command) *cobra.Command {
	help.AddSection(cmd.Flags(), outputSection, func(f *pflag.FlagSet) {
		f.BoolVar(&r.json, "json", false, "print JSON")
		f.StringVar(&r.template, "template", "", "format the JSON output with a Go template, such as '{{.id}}'")
	})
	return cmd
}

// initOutput sets up the output streams and the template from the flags.
func (r *remote) initOutput(cmd *cobra.Command) (err error) {
	if r.out, err = terminal.Open(cmd.OutOrStdout(), r.color); err != nil {
		return err
	}
	if r.err, err = terminal.Open(cmd.ErrOrStderr(), r.color); err != nil {
		return err
	}
	r.live = terminal.NewLive(r.err)
	if !cmd.Flags().Changed("template") {
		return nil
	}
	if r.json {
		return exit.Misuse("--json and --template are mutually exclusive")
	}
	if r.tmpl, err = template.New("--template").Funcs(templateFuncs).Parse(r.template); err != nil {
		return exit.Misuse("%w; want a Go template over the --json output, such as '{{.id}}'", err)
	}
	return nil
}

// templateFuncs are the functions that --template offers in addition to Go's built-in ones.
var templateFuncs = template.FuncMap{
	"json": func(v any) (string, error) {
		text, err := marshal(v, "")
		return strings.TrimSuffix(text, "\n"), err
	},
	"join": func(sep string, list []any) string {
		items := make([]string, len(list))
		for i, v := range list {
			items[i] = fmt.Sprint(v)
		}
		return strings.Join(items, sep)
	},
}

// print prints v as JSON or through the template if a flag asks for it. Otherwise it prints the table that text
// writes.
func (r *remote) print(v any, text func(w io.Writer)) error {
	r.live.Clear()
	switch {
	case r.tmpl != nil:
		return r.printTemplate(v)
	case r.json:
		text, err := marshal(v, "  ")
		if err == nil {
			_, err = r.out.Write([]byte(text))
		}
		return err
	}
	t := terminal.NewTable(r.out)
	text(t)
	return t.Flush()
}

// machineReadable reports whether --json or --template is set.
func (r *remote) machineReadable() bool { return r.json || r.tmpl != nil }

// printLine prints one value of a stream, as a line of JSON or through the template.
func (r *remote) printLine(v any) error {
	if r.tmpl != nil {
		return r.printTemplate(v)
	}
	text, err := marshal(v, "")
	if err == nil {
		_, err = r.out.Write([]byte(text))
	}
	return err
}

func marshal(v any, indent string) (string, error) {
	var text bytes.Buffer
	enc := json.NewEncoder(&text)
	enc.SetIndent("", indent)
	enc.SetEscapeHTML(false)
	err := enc.Encode(v)
	return unescapedControl.ReplaceAllStringFunc(text.String(), func(c string) string {
		return fmt.Sprintf(`\u%04x`, []rune(c)[0])
	}), err
}

// unescapedControl matches the C1 and bidirectional control characters, which encoding/json does not escape.
var unescapedControl = lazyregexp.New(`[\x7f-\x9f\x{61c}\x{200e}\x{200f}\x{202a}-\x{202e}\x{2066}-\x{2069}]`)

// printTemplate applies the template to the JSON form of v. It ends non-empty output with a newline.
func (r *remote) printTemplate(v any) error {
	data, err := json.Marshal(v)
	if err != nil {
		return err
	}
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	var fields any
	if err := dec.Decode(&fields); err != nil {
		return err
	}
	var text bytes.Buffer
	if err := r.tmpl.Execute(&text, convertNumbers(fields)); err != nil {
		return exit.Misuse("%w; use --json to see the available fields", errors.Unwrap(err))
	}
	out := strings.ReplaceAll(text.String(), "<no value>", "") // text/template prints this for a missing field
	for line := range strings.Lines(out) {                     // a terminal gets no control characters other than colors
		if _, err := fmt.Fprintln(r.out, r.out.Text(strings.TrimSuffix(line, "\n"))); err != nil {
			return err
		}
	}
	return nil
}

// convertNumbers replaces each json.Number in v with an int or a float64, so that templates can compare them.
func convertNumbers(v any) any {
	switch v := v.(type) {
	case map[string]any:
		for key := range v {
			v[key] = convertNumbers(v[key])
		}
	case []any:
		for i := range v {
			v[i] = convertNumbers(v[i])
		}
	case json.Number:
		if n, err := v.Int64(); err == nil && n <= math.MaxInt {
			return int(n)
		}
		if f, err := v.Float64(); err == nil {
			return f
		}
		return v.String()
	}
	return v
}

// infof prints a message on standard error, without control characters.
func (r *remote) infof(format string, args ...any) {
	r.live.Clear()
	fmt.Fprintf(r.err, "narwhal: %s\n", terminal.PlainLines(fmt.Sprintf(format, args...)))
}
