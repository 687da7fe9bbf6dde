package main

import (
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/codepr/narwhal/cmd/narwhal/flags"
	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/cli.md")

// TestCLIReference checks that docs/cli.md matches the command tree and the introduction in testdata.
func TestCLIReference(t *testing.T) {
	const path = "../../docs/cli.md"
	intro, err := os.ReadFile("testdata/cli_intro.md")
	if err != nil {
		t.Fatal(err)
	}
	want := strings.Replace(string(intro), "WHICH_COMMAND\n", markdownTable(whichCommand), 1) + newReference(t).String()
	if *rewrite {
		if err := os.WriteFile(path, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	got, err := os.ReadFile(path)
	if err != nil || string(got) != want {
		t.Errorf("docs/cli.md is out of date (read error: %v); run: go test ./cmd/narwhal -run TestCLIReference -rewrite",
			err)
	}
}

// environmentCommands call flags.FromEnvironment, so each of their flags has an environment variable.
var environmentCommands = []string{"narwhal node", "narwhal worker", "narwhal agent", "narwhal recover"}

// reference is the generated part of docs/cli.md.
type reference struct {
	strings.Builder
	shared []*flagTable // the flag sections that several commands have, which are printed once
}

// flagTable is a section of flags as the rows of a Markdown table.
type flagTable struct {
	title    string
	names    []string
	rows     map[string]string // by flag name
	commands int               // the number of commands that have the section
}

func newReference(t *testing.T) *reference {
	root := newRoot()
	r := &reference{shared: sharedTables(t, root)}
	r.printf("\n## Commands\n")
	for _, group := range root.Groups() {
		r.printf("\n| %s | Description |\n|---|---|\n", group.Title)
		for _, cmd := range help.Subcommands(root, group.ID) {
			r.printf("| [`%s`](#%s) | %s |\n", cmd.Name(), anchor(cmd.CommandPath()), markdown(cmd.Short))
		}
	}
	r.printf("\n## Shared flags\n")
	for _, table := range r.shared {
		r.printf("\n### %s\n", table.title)
		r.writeTable(table)
	}
	for _, group := range root.Groups() {
		r.printf("\n## %s\n", group.Title)
		for _, top := range help.Subcommands(root, group.ID) {
			for _, cmd := range visibleCommands(top) {
				r.writeCommand(cmd)
			}
		}
	}
	return r
}

func (r *reference) printf(format string, args ...any) { fmt.Fprintf(r, format, args...) }

func (r *reference) writeCommand(cmd *cobra.Command) {
	r.printf("\n### %s\n\n", cmd.CommandPath())
	r.printf("```\n%s\n```\n\n%s\n", strings.Join(help.Synopsis(cmd), "\n"), markdown(help.Description(cmd)))
	if subs := help.Subcommands(cmd, ""); len(subs) > 0 {
		var links []string
		for _, sub := range subs {
			links = append(links, fmt.Sprintf("[`%s`](#%s)", sub.Name(), anchor(sub.CommandPath())))
		}
		r.printf("\nSubcommands: %s.\n", strings.Join(links, ", "))
	}
	if cmd.HasExample() {
		r.printf("\n```sh\n%s\n```\n", cmd.Example)
	}
	var links []string
	for _, table := range flagTables(cmd) {
		if i := indexOfTable(r.shared, table.title); i >= 0 {
			links = append(links, sharedLink(table, r.shared[i]))
			continue
		}
		if table.title != help.DefaultTitle {
			r.printf("\n#### %s\n", table.title)
		}
		r.writeTable(table)
	}
	if len(links) > 0 {
		r.printf("\nShared flags: %s.\n", strings.Join(links, ", "))
	}
}

// writeTable prints a table of flags. It omits the column of environment variables if that is empty.
func (r *reference) writeTable(table *flagTable) {
	const noVariable = "  |"
	head, suffix := "\n| Flag | Type | Default | Description |\n|---|---|---|---|\n", noVariable
	for _, row := range table.rows {
		if !strings.HasSuffix(row, noVariable) {
			head, suffix = "\n| Flag | Type | Default | Description | Environment variable |\n|---|---|---|---|---|\n", ""
		}
	}
	r.printf("%s", head)
	for _, name := range table.names {
		r.printf("%s\n", strings.TrimSuffix(table.rows[name], suffix))
	}
}

// sharedLink links to a shared section. If the command has only some of its flags, the link names them.
func sharedLink(own, shared *flagTable) string {
	text := strings.ToLower(strings.TrimSuffix(own.title, " flags"))
	if len(own.names) < len(shared.names) {
		text = "`--" + strings.Join(own.names, "`, `--") + "`"
	}
	return fmt.Sprintf("[%s](#%s)", text, anchor(own.title))
}

// sharedTables returns the titled sections that more than one command has. A flag in such a section must be the same
// in all of those commands.
func sharedTables(t *testing.T, root *cobra.Command) []*flagTable {
	var tables []*flagTable
	for _, cmd := range visibleCommands(root) {
		for _, table := range flagTables(cmd) {
			if table.title == help.DefaultTitle {
				continue
			}
			if indexOfTable(tables, table.title) < 0 {
				tables = append(tables, &flagTable{title: table.title, rows: map[string]string{}})
			}
			merged := tables[indexOfTable(tables, table.title)]
			merged.commands++
			for _, name := range table.names {
				if row, ok := merged.rows[name]; !ok {
					merged.names, merged.rows[name] = append(merged.names, name), table.rows[name]
				} else if row != table.rows[name] {
					t.Errorf("%s --%s differs from the same flag in other commands' %q",
						cmd.CommandPath(), name, table.title)
				}
			}
		}
	}
	slices.SortFunc(tables, func(a, b *flagTable) int { return strings.Compare(a.title, b.title) })
	return slices.DeleteFunc(tables, func(table *flagTable) bool { return table.commands < 2 })
}

func indexOfTable(tables []*flagTable, title string) int {
	return slices.IndexFunc(tables, func(table *flagTable) bool { return table.title == title })
}

func flagTables(cmd *cobra.Command) []*flagTable {
	var tables []*flagTable
	for _, section := range help.Sections(cmd.Flags()) {
		table := &flagTable{title: section.Title, rows: map[string]string{}}
		section.Flags.VisitAll(func(f *pflag.Flag) {
			table.names, table.rows[f.Name] = append(table.names, f.Name), flagRow(cmd, f)
		})
		tables = append(tables, table)
	}
	return tables
}

// usageSuffix matches the end of a flag description: a default in words, an environment variable, or both.
var usageSuffix = regexp.MustCompile(`(?: \(default: (.*)\))?(?: \[\$(\w+)\])?$`)

func flagRow(cmd *cobra.Command, f *pflag.Flag) string {
	name := code("--" + f.Name)
	if f.Shorthand != "" {
		name += ", " + code("-"+f.Shorthand)
	}
	kind, usage := pflag.UnquoteUsage(f)
	if kind == "" {
		kind = cmd.Flag(f.Name).Value.Type() // help changes the type of a boolean flag
	}
	suffix := usageSuffix.FindStringSubmatch(usage)
	usage, fallback, variable := strings.TrimSuffix(usage, suffix[0]), markdown(suffix[1]), suffix[2]
	if !slices.Contains([]string{"", "0", "0s", "false", "[]"}, f.DefValue) {
		fallback = code(strings.Trim(f.DefValue, "[]"))
	}
	if slices.Contains(environmentCommands, cmd.CommandPath()) {
		variable = flags.Variable(f.Name)
	}
	return fmt.Sprintf("| %s | %s | %s | %s | %s |", name, kind, fallback, markdown(usage), code(variable))
}

// literal matches the parts of help text that Markdown shows as code: quoted text, flags, upper-case placeholders and
// variables, and words with a slash or an asterisk.
var literal = regexp.MustCompile(`"[^"]+"|'\{\{.*\}\}'|--[a-z][a-z-]*(=\w+)?|\b[A-Z]+(_[A-Z]+)+\b|` +
	`\b(FILE(:LINE:COLUMN)?|JOB|BUILD|NAME|NODE|HOST|PATH|ADDRESS|REVISION)\b|[^\s(]*[/*]([^\s,;)]*[^\s,;).])?`)

// markdown converts help text to Markdown, with one line per paragraph.
func markdown(text string) string {
	text = strings.NewReplacer("\n\n", "\n\n", "\n", " ").Replace(text)
	return literal.ReplaceAllStringFunc(text, func(s string) string { return code(strings.Trim(s, `"`)) })
}

// markdownTable converts a table of two columns, of which the second has commands.
func markdownTable(text string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		purpose, command, _ := strings.Cut(strings.TrimSpace(line), "  ")
		command = strings.TrimSpace(command)
		if b.Len() == 0 {
			fmt.Fprintf(&b, "| %s | %s |\n|---|---|\n", purpose, command)
		} else {
			fmt.Fprintf(&b, "| %s | [%s](#%s) |\n", purpose, code(command), anchor(command))
		}
	}
	return b.String()
}

func code(text string) string {
	if text == "" {
		return ""
	}
	return "`" + text + "`"
}

// anchor returns the fragment that GitHub generates for a heading.
func anchor(heading string) string { return strings.ToLower(strings.ReplaceAll(heading, " ", "-")) }
