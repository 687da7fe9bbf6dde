// Package cli implements the client commands. They call a node's API and print the result as a table, as JSON or
// through a template. The commands that run nodes and jobs are in cmd/narwhal.
//
// Start reading at Commands, then at remote (remote.go), which the commands share.
package cli

import "github.com/spf13/cobra"

// Commands returns the client commands. Most call a node's API; a few work on local files. version is the version of
// this binary.
func Commands(version string) []*cobra.Command {
	return []*cobra.Command{
		lintCommand(), initCommand(), importCommand(), schemaCommand(), splitCommand(),
		loginCommand(), logoutCommand(), whoamiCommand(), contextCommand(), caCommand(),
		pushCommand(), startCommand(), reposCommand(), repoCommand(), buildsCommand(), buildCommand(), jobsCommand(), logsCommand(),
		shellCommand(), whyCommand(), cancelCommand(), retryCommand(), approvalsCommand(), approveCommand(), rejectCommand(),
		artifactsCommand(), schedulesCommand(), hooksCommand(), secretCommand(), registryCommand(), forgeCommand(), webhookCommand(),
		environmentCommand(), deploymentsCommand(),
		signInCommand(), sessionCommand(),
		statusCommand(), doctorCommand(), topCommand(), nodesCommand(), drainCommand(), leaveCommand(), drillCommand(),
		workersCommand(), poolsCommand(),
		configCommand(), auditCommand(), tokenCommand(), keysCommand(), oidcCommand(),
		snapshotCommand(version), versionCommand(version),
	}
}
