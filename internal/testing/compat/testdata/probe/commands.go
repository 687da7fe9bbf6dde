package main

import (
	"context"
	"io"
	"log"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

type probedCommand struct {
	Flags     map[string]probedFlag
	ArgCounts []int
}

type probedFlag struct {
	Shorthand, Type, Variable string
	Required                  bool
}

// probeCommands describes every command under each of its names.
func probeCommands() map[string]probedCommand {
	for _, pair := range os.Environ() {
		if name, _, _ := strings.Cut(pair, "="); strings.HasPrefix(name, "NARWHAL_") {
			os.Unsetenv(name)
		}
	}
	commands := map[string]probedCommand{}
	var visit func(cmd *cobra.Command, path []string)
	visit = func(cmd *cobra.Command, path []string) {
		commands[strings.Join(append([]string{"narwhal"}, path...), " ")] = probeCommand(cmd, path)
		for _, sub := range cmd.Commands() {
			for _, name := range append([]string{sub.Name()}, sub.Aliases...) {
				visit(sub, append(slices.Clone(path), name))
			}
		}
	}
	root := newRoot()
	root.InitDefaultHelpCmd()
	root.InitDefaultVersionFlag()
	visit(root, nil)
	return commands
}

func probeCommand(cmd *cobra.Command, path []string) probedCommand {
	c := probedCommand{Flags: map[string]probedFlag{}}
	for n := range 4 {
		if cmd.ValidateArgs(slices.Repeat([]string{"1"}, n)) == nil {
			c.ArgCounts = append(c.ArgCounts, n)
		}
	}
	cmd.InitDefaultHelpFlag() // also adds the inherited flags to cmd.Flags
	var variables map[string]string
	if names := probeVariableFlags(cmd); len(names) > 0 && len(c.ArgCounts) > 0 {
		variables = probeVariables(path, c.ArgCounts[0], names)
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		c.Flags[f.Name] = probedFlag{
			Shorthand: f.Shorthand, Type: f.Value.Type(), Variable: variables[f.Name],
			Required: slices.Contains(f.Annotations[cobra.BashCompOneRequiredFlag], "true"),
		}
	})
	return c
}

// probeVariableFlags returns the flags that a release may read from the environment for a command.
func probeVariableFlags(cmd *cobra.Command) (names []string) {
	switch cmd.CommandPath() {
	case "narwhal node", "narwhal agent", "narwhal recover":
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Name != "help" {
				names = append(names, f.Name)
			}
		})
	default:
		if cmd.Flags().Lookup("addr") != nil {
			names = []string{"addr", "token", "token-file", "data-dir", "context", "ca-file"}
		}
	}
	return names
}

// probeInvalidValues stop a command during validation, before it opens a socket or a data directory.
var probeInvalidValues = map[string]string{
	"addr": "invalid://", "log-level": "invalid", "data-dir": os.DevNull + "/invalid",
}

// probeVariables executes a command with a variable set for each of the flags. It returns the
// variables that reached a flag, by flag name.
func probeVariables(path []string, argCount int, flags []string) map[string]string {
	root := newRoot()
	cmd, _, err := root.Find(path)
	if err != nil {
		log.Fatal(err)
	}
	variables := map[string]string{}
	for _, name := range flags {
		f := cmd.Flag(name)
		if f == nil {
			continue
		}
		if invalid, ok := probeInvalidValues[name]; ok {
			_ = f.Value.Set(invalid) // a flag that rejects the value keeps its default
		}
		f.Value = probeRecorder{f.Value, func(value string) { variables[name] = value }}
		variable := "NARWHAL_" + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
		os.Setenv(variable, variable)
		defer os.Unsetenv(variable)
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) { delete(f.Annotations, cobra.BashCompOneRequiredFlag) })

	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	root.SetArgs(slices.Concat(path, slices.Repeat([]string{"1"}, argCount)))
	root.SetOut(io.Discard)
	root.SetErr(io.Discard)
	if err := root.ExecuteContext(ctx); err == nil {
		log.Fatalf("%s succeeded with invalid flags", cmd.CommandPath())
	}
	return variables
}

// probeRecorder is a flag value that records assignments instead of applying them.
type probeRecorder struct {
	pflag.Value
	record func(string)
}

func (r probeRecorder) Set(value string) error {
	r.record(value)
	return nil
}
