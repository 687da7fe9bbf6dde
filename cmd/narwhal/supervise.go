package main

import (
	"os"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/exit"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/supervise"
)

// superviseCommand is what runs as the first process of a job's containers, or beside a
// job without one. It is no command for people.
func superviseCommand() *cobra.Command {
	var (
		satellite string
		warm      bool
		guard     bool
		shell     bool
		chown     bool
		empty     bool
	)
	cmd := &cobra.Command{
		Use:    "supervise DIR",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !guard && !shell && !chown && !empty && satellite == "" {
				if code, kept := supervise.Linger(cmd.Context(), args[0]); kept {
					return exit.Error{Code: code}
				}
			}
			var code int
			switch {
			case guard:
				return executor.Guard(cmd.Context(), os.Stdin)
			case satellite != "":
				code = supervise.Satellite(cmd.Context(), satellite, args[0], os.Environ())
			case empty:
				return supervise.EmptyDir(args[0])
			case chown:
				code = supervise.ChownHelper(args[0], os.Stdin, os.Stdout)
			case shell:
				code = supervise.ShellMain(cmd.Context(), args[0], os.Environ())
			case warm:
				code = supervise.Await(cmd.Context(), args[0], os.Environ())
			default:
				code = supervise.Main(cmd.Context(), args[0], os.Environ())
			}
			if code != 0 {
				return exit.Error{Code: code}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&satellite, "satellite", "", "run the steps that the job's own first process sends to this name")
	cmd.Flags().BoolVar(&guard, "guard", false, "end the job that standard input describes when that ends, or its node's lease")
	cmd.Flags().BoolVar(&warm, "warm", false, "wait until told to begin, and take the secrets then")
	cmd.Flags().BoolVar(&shell, "shell", false, "run what a person calls for beside the steps, by standard input and output; an empty DIR takes all as it is here")
	cmd.Flags().BoolVar(&chown, "chown", false, "change the owner of the files in DIR, as requested on standard input")
	cmd.Flags().BoolVar(&empty, "empty", false, "delete the contents of DIR")
	return cmd
}
