// Command narwhal is the project's only binary. It runs a cluster node, the standalone webhook agent and the client
// commands (package cli). This package only parses flags and the environment, and passes the result to other
// packages.
//
// Start reading at package internal/node, whose comment has a diagram of the system.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"runtime/debug"
	"slices"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/cli"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
)

func main() {
	if info, ok := debug.ReadBuildInfo(); ok && version == unknownVersion {
		version = versionOf(info)
	}
	os.Exit(run(os.Args[1:]))
}

func run(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // a second signal kills the process at once
	root := newRoot(args...)
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return exit.Interrupted // the user pressed Ctrl-C, so no message is needed
	}
	if status, ok := errors.AsType[exit.Error](err); ok {
		if status.Err != nil {
			fmt.Fprintf(os.Stderr, "narwhal: %s\n", terminal.PlainLines(status.Err.Error()))
		}
		return status.Code
	}
	fmt.Fprintf(os.Stderr, "narwhal: %s\n", terminal.PlainLines(err.Error()))
	return exit.Failed
}

// newRoot returns the root command, with the subcommands that args may need. A hidden host command starts at least once
// for each job, so it does not wait for the client commands and their flags to be defined.
func newRoot(args ...string) *cobra.Command {
	root := &cobra.Command{
		Use:   "narwhal",
		Short: "A self-hosted CI system without a central server",
		Long: `narwhal is a self-hosted CI system in one binary. It has no central server:
every node accepts webhooks, serves the API and the web UI, runs jobs, and can
be elected leader.

It runs a repository's GitHub Actions workflows, or its narwhal.yml. Commands
refer to a build by its number, such as 42, and to a job by its build and
position, such as 42.1.

` + whichCommand,
		Example: `# Run a project's workflows or narwhal.yml on this machine
narwhal run

# Start a cluster; the node prints the command that adds the next one
narwhal node

# Build the working tree on the cluster, then inspect the result
narwhal push
narwhal builds
narwhal logs 42.1`,
		Version:       version,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          rejectUnknownCommand,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SuggestionsMinimumDistance = 2
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return exit.Misuse("%w; see `%s --help`", err, cmd.CommandPath())
	})
	root.AddCommand(hostCommands()...)
	if !startsHidden(root, args) {
		root.AddCommand(manCommand())
		root.AddCommand(cli.Commands(version)...)
	}
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		wrapArgErrors(cmd)
	}
	setUpHelp(root)
	return root
}

// startsHidden reports whether args start with the name of one of root's hidden commands.
func startsHidden(root *cobra.Command, args []string) bool {
	return len(args) > 0 && slices.ContainsFunc(root.Commands(), func(cmd *cobra.Command) bool {
		return cmd.Hidden && cmd.Name() == args[0]
	})
}

// rejectUnknownCommand returns a usage error if there are arguments, which at the root can only be an unknown
// command. Cobra's own error for this cannot be distinguished from a command's failure.
func rejectUnknownCommand(root *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := ""
	if similar := root.SuggestionsFor(args[0]); len(similar) > 0 {
		hint = fmt.Sprintf(" (did you mean %s?)", strings.Join(similar, " or "))
	}
	return exit.Misuse("unknown command %q%s; see `%s --help`", args[0], hint, root.CommandPath())
}

// wrapArgErrors turns the argument errors of cmd and its subcommands into usage errors.
func wrapArgErrors(cmd *cobra.Command) {
	validate := cmd.Args
	cmd.Args = func(c *cobra.Command, args []string) error {
		if validate == nil {
			return nil
		}
		if err := validate(c, args); err != nil {
			return exit.Misuse("%w; see `%s --help`", err, c.CommandPath())
		}
		return nil
	}
	for _, sub := range cmd.Commands() {
		wrapArgErrors(sub)
	}
}
