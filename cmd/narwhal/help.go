package main

import (
	"slices"

	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
)

// commandGroups lists the top-level commands by their heading in `narwhal --help`.
var commandGroups = []struct {
	title    string
	commands []string
}{
	{"Pipeline commands", []string{"init", "import", "lint", "run", "schema", "split"}},
	{"Build commands", []string{
		"approvals", "approve", "artifacts", "build", "builds", "cancel", "jobs", "logs", "push", "reject", "retry",
		"shell", "start", "why",
	}},
	{"Repository commands", []string{"deployments", "environment", "forge", "hooks", "registry", "repo", "repos", "schedules", "secret", "webhook"}},
	{"Cluster commands", []string{"agent", "config", "doctor", "drain", "leave", "node", "nodes", "pools", "status", "top", "worker", "workers"}},
	{"Administration commands", []string{"audit", "drill", "keys", "oidc", "recover", "session", "sign-in", "snapshot", "token"}},
	{"Connection commands", []string{"ca", "context", "login", "logout", "whoami"}},
	{"Other commands", []string{"completion", "help", "version"}},
}

// whichCommand separates the commands that are easy to confuse. docs/cli.md shows it as a table, with a new column at
// each run of spaces.
const whichCommand = `  To                                                   Use
  build your working tree here, without a cluster      narwhal run
  build your working tree on the cluster               narwhal push
  build a branch or tag of the remote on the cluster   narwhal start
  create or join a cluster, serve its API, run jobs    narwhal node
  only run jobs, without the cluster's keys            narwhal worker
  only pass webhooks on to RabbitMQ                    narwhal agent`

// completionExamples shows how to install the completion script of each shell.
var completionExamples = map[string]string{
	"bash":       "# Add to ~/.bashrc (requires the bash-completion package)\nsource <(narwhal completion bash)",
	"zsh":        "# Add to ~/.zshrc, after compinit\nsource <(narwhal completion zsh)",
	"fish":       "narwhal completion fish > ~/.config/fish/completions/narwhal.fish",
	"powershell": "# Add to your profile\nnarwhal completion powershell | Out-String | Invoke-Expression",
}

// setUpHelp installs the help format, groups root's commands, and rewords the commands that cobra adds.
func setUpHelp(root *cobra.Command) {
	help.Install(root)
	root.InitDefaultHelpCmd()
	for _, group := range commandGroups {
		root.AddGroup(&cobra.Group{ID: group.title, Title: group.title})
		for _, cmd := range root.Commands() {
			if slices.Contains(group.commands, cmd.Name()) {
				cmd.GroupID = group.title
			}
		}
	}
	for _, cmd := range root.Commands() {
		switch cmd.Name() {
		case "help":
			cmd.Use, cmd.Short, cmd.Long = "help [COMMAND]", "Show the help of a command", ""
		case "completion":
			describeCompletion(cmd)
		}
	}
}

func describeCompletion(cmd *cobra.Command) {
	cmd.Short = "Print a shell completion script"
	cmd.Long = `Print a shell completion script. It completes commands and flags, and asks the
cluster for build and job numbers and for the names of nodes, repositories,
branches and secrets.`
	for _, shell := range cmd.Commands() {
		shell.Short, shell.Long = "Print the completion script for "+shell.Name(), ""
		shell.Example = completionExamples[shell.Name()]
	}
}

// manCommand is the hidden command that generates the manual pages for the packages.
func manCommand() *cobra.Command {
	return &cobra.Command{
		Use:    "man DIR",
		Hidden: true,
		Args:   cobra.ExactArgs(1),
		RunE:   func(cmd *cobra.Command, args []string) error { return help.WriteManPages(cmd.Root(), args[0]) },
	}
}
