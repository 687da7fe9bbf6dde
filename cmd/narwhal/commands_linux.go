package main

import "github.com/spf13/cobra"

// hostCommands returns the commands that run a node or jobs on this host. Their files compile only for Linux.
func hostCommands() []*cobra.Command {
	return []*cobra.Command{nodeCommand(), workerCommand(), agentCommand(), recoverCommand(), superviseCommand(), runCommand()}
}
