package main

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"mvdan.cc/sh/v3/expand"
	"mvdan.cc/sh/v3/syntax"
)

// visibleCommands returns cmd and all of its descendants that help lists, each before its subcommands.
func visibleCommands(cmd *cobra.Command) []*cobra.Command {
	all := []*cobra.Command{cmd}
	for _, sub := range cmd.Commands() {
		if !sub.Hidden {
			all = append(all, visibleCommands(sub)...)
		}
	}
	return all
}

// helpOf returns the output of `narwhal ARGS --help`.
func helpOf(t *testing.T, args ...string) string {
	t.Helper()
	var out strings.Builder
	root := newRoot()
	root.SetOut(&out)
	root.SetArgs(append(args, "--help"))
	if err := root.ExecuteContext(t.Context()); err != nil {
		t.Fatalf("%q: %v", args, err)
	}
	return out.String()
}

func TestHelpGroupsCommands(t *testing.T) {
	root, text := newRoot(), helpOf(t)
	for _, cmd := range root.Commands() {
		if cmd.Hidden {
			continue
		}
		_, group, _ := strings.Cut(text, "\n"+cmd.GroupID+":\n")
		group, _, _ = strings.Cut(group, "\n\n")
		if cmd.GroupID == "" || !strings.Contains("\n"+group, "\n  "+cmd.Name()+" ") {
			t.Errorf("--help does not list %q under a group; add it to commandGroups", cmd.Name())
		}
	}
	for _, group := range commandGroups {
		for _, name := range group.commands {
			if cmd, _, err := root.Find([]string{name}); err != nil || cmd.GroupID != group.title {
				t.Errorf("group %q lists %q, which does not exist or is also in another group", group.title, name)
			}
		}
	}
}

func TestHelpShowsEveryFlag(t *testing.T) {
	for _, cmd := range visibleCommands(newRoot()) {
		text := helpOf(t, strings.Fields(cmd.CommandPath())[1:]...)
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			listed := regexp.MustCompile(`(?m)^  (-\w,|   ) --` + f.Name + ` `)
			if n := len(listed.FindAllString(text, -1)); n != 1 {
				t.Errorf("%s --help lists --%s %d times, want once", cmd.CommandPath(), f.Name, n)
			}
		})
	}
}

func TestNodeHelpStartsWithCommonFlags(t *testing.T) {
	_, flags, _ := strings.Cut(helpOf(t, "node"), "\nCommon flags:\n")
	common, _, _ := strings.Cut(flags, "\n\n")

	var got []string
	for _, m := range regexp.MustCompile(`(?m)^ +--([\w-]+)`).FindAllStringSubmatch(common, -1) {
		got = append(got, m[1])
	}
	if len(got) != 10 || !slices.Contains(got, "join") {
		t.Errorf("the common flags are %q, want ten that include join", got)
	}
}

func TestCommandDescriptions(t *testing.T) {
	summary := regexp.MustCompile(`^[A-Z].{5,63}[^.]$`)
	for _, cmd := range visibleCommands(newRoot()) {
		if !summary.MatchString(cmd.Short) {
			t.Errorf("%s: Short is %q, want a capitalized phrase of at most 65 characters without a period",
				cmd.CommandPath(), cmd.Short)
		}
		for line := range strings.SplitSeq(cmd.Long, "\n") {
			if len([]rune(line)) > 80 {
				t.Errorf("%s: wrap this line of Long at 80 columns: %q", cmd.CommandPath(), line)
			}
		}
	}
}

// flagTypes are the words that help may show after a flag's name. pflag shows the first word in backquotes from the
// flag's description, or else the flag's type.
var flagTypes = []string{
	"", "string", "strings", "int", "uint", "duration",
	"address", "CIDR", "CPUs", "directory", "file", "host", "host:port", "image", "key=value", "name", "name=value",
	"path", "pattern", "repository", "size", "threshold", "URL",
}

func TestFlagsShowTypes(t *testing.T) {
	for _, cmd := range visibleCommands(newRoot()) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			shown, usage := pflag.UnquoteUsage(f)
			switch {
			case !slices.Contains(flagTypes, shown):
				t.Errorf("%s shows \"--%s %s\"; use backquotes only around a placeholder from flagTypes",
					cmd.CommandPath(), f.Name, shown)
			case usage == "" || strings.Contains(usage, "`"):
				t.Errorf("%s --%s: the description %q is empty or has extra backquotes", cmd.CommandPath(), f.Name, usage)
			}
			if _, list := f.Value.(pflag.SliceValue); list && !strings.Contains(usage, "repeat") {
				t.Errorf("%s --%s: the description does not say that the flag is repeatable", cmd.CommandPath(), f.Name)
			}
		})
	}
}

func TestDurationFlagsAcceptDays(t *testing.T) {
	for _, cmd := range visibleCommands(newRoot()) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Value.Type() != "duration" {
				return
			}
			if err := f.Value.Set("30d"); err != nil || f.Value.String() != "720h0m0s" {
				t.Errorf("%s --%s 30d: got %s, %v; define it with durationflag.Var", cmd.CommandPath(), f.Name, f.Value, err)
			}
		})
	}
}

func TestMainCommandsHaveExamples(t *testing.T) {
	root := newRoot()
	for _, path := range []string{
		"", "node", "agent", "run", "init", "lint", "push", "builds", "build", "logs", "shell", "retry", "approve",
		"artifacts get", "secret set", "token create", "forge set", "webhook set", "drain", "snapshot save",
	} {
		if cmd, _, err := root.Find(strings.Fields(path)); err != nil || !cmd.HasExample() {
			t.Errorf("narwhal %s has no example (error: %v)", path, err)
		}
	}
}

// TestExamplesAreValid parses the flags and arguments of each narwhal command in the examples, without running it.
func TestExamplesAreValid(t *testing.T) {
	for _, owner := range visibleCommands(newRoot()) {
		calls := narwhalCalls(t, owner.Example)
		if owner.HasExample() && len(calls) == 0 {
			t.Errorf("%s: the example does not call narwhal", owner.CommandPath())
		}
		for _, args := range calls {
			cmd, rest, err := newRoot().Find(args)
			if err == nil {
				err = cmd.ParseFlags(rest)
			}
			if err == nil {
				err = cmd.ValidateArgs(cmd.Flags().Args())
			}
			if err != nil {
				t.Errorf("%s: invalid example %q: %v", owner.CommandPath(), args, err)
			} else if owner.HasParent() && cmd.CommandPath() != owner.CommandPath() {
				t.Errorf("%s: the example %q is for another command", owner.CommandPath(), args)
			}
		}
	}
}

// narwhalCalls returns the arguments of each narwhal command in a shell script.
func narwhalCalls(t *testing.T, script string) (calls [][]string) {
	t.Helper()
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		t.Fatalf("parse example %q: %v", script, err)
	}
	syntax.Walk(file, func(node syntax.Node) bool {
		if call, ok := node.(*syntax.CallExpr); ok && len(call.Args) > 0 && call.Args[0].Lit() == "narwhal" {
			args, err := expand.Fields(nil, call.Args[1:]...)
			if err != nil {
				t.Fatalf("expand example %q: %v", script, err)
			}
			calls = append(calls, args)
		}
		return true
	})
	return calls
}

func TestSupervisorSkipsClientCommands(t *testing.T) {
	for first, want := range map[string]bool{"supervise": false, "man": true, "node": true, "help": true} {
		cmd, _, _ := newRoot(first).Find([]string{"builds"})
		if got := cmd.Name() == "builds"; got != want {
			t.Errorf("narwhal %s defines the client commands: %v, want %v", first, got, want)
		}
	}
}
