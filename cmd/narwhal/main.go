// Command narwhal is the one binary: a node of the cluster, the webhook side
// alone, and the command line (cli). It owns flags, environment and wiring; what
// the parts do is in their packages.
//
// Start reading at package internal/node, whose comment has a diagram of the system.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/cli"
	"github.com/codepr/narwhal/cmd/narwhal/exit"
)

// version is set by the build: -ldflags "-X main.version=…".
var version = "dev"

func main() { os.Exit(run(os.Args[1:])) }

func run(args []string) int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // the second signal ends the process, whatever it waits for
	root := newRoot()
	root.SetArgs(args)
	err := root.ExecuteContext(ctx)
	if err == nil {
		return 0
	}
	if errors.Is(err, context.Canceled) && ctx.Err() != nil {
		return exit.Interrupted // whoever pressed Ctrl-C knows why
	}
	var status exit.Error
	if errors.As(err, &status) {
		if status.Err != nil {
			fmt.Fprintf(os.Stderr, "narwhal: %v\n", status.Err)
		}
		return status.Code
	}
	fmt.Fprintf(os.Stderr, "narwhal: %v\n", err)
	return exit.Failed
}

func newRoot() *cobra.Command {
	root := &cobra.Command{
		Use:           "narwhal",
		Short:         "A self-hosted CI without a server",
		Long:          "narwhal is a CI whose nodes are all equal: each takes webhooks, serves the API, runs\njobs and may be elected leader. Start the first with `narwhal node`; it prints the line\nthat starts the next.",
		Version:       version,
		SilenceErrors: true,
		SilenceUsage:  true,
		Args:          noCommand,
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
	}
	root.SuggestionsMinimumDistance = 2
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error {
		return exit.Misuse("%w; see `%s --help`", err, cmd.CommandPath())
	})
	root.AddCommand(nodeCommand(), agentCommand(), recoverCommand(), superviseCommand(), runCommand())
	root.AddCommand(cli.Commands(version)...)
	root.InitDefaultCompletionCmd()
	for _, cmd := range root.Commands() {
		checkUsage(cmd)
	}
	return root
}

// noCommand says that what was given is no command. Cobra says it too, but not so
// that it can be told from a failure.
func noCommand(root *cobra.Command, args []string) error {
	if len(args) == 0 {
		return nil
	}
	hint := ""
	if like := root.SuggestionsFor(args[0]); len(like) > 0 {
		hint = fmt.Sprintf(", did you mean %s?", strings.Join(like, " or "))
	}
	return exit.Misuse("unknown command %q%s; see `%s --help`", args[0], hint, root.CommandPath())
}

// checkUsage makes wrong arguments end with the status of usage errors.
func checkUsage(cmd *cobra.Command) {
	args := cmd.Args
	cmd.Args = func(c *cobra.Command, given []string) error {
		if args == nil {
			return nil
		}
		if err := args(c, given); err != nil {
			return exit.Misuse("%w; see `%s --help`", err, c.CommandPath())
		}
		return nil
	}
	for _, sub := range cmd.Commands() {
		checkUsage(sub)
	}
}
