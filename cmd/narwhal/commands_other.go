//go:build !linux

package main

import (
	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
)

// hostCommands returns placeholders for the commands in commands_linux.go.
func hostCommands() []*cobra.Command {
	return []*cobra.Command{
		help.LinuxOnly("node", "Run a node, which bootstraps or joins a cluster"),
		help.LinuxOnly("worker", "Run jobs for a cluster without being a member"),
		help.LinuxOnly("agent", "Relay incoming webhooks to RabbitMQ"),
		help.LinuxOnly("recover", "Recover a cluster that has lost its majority"),
		help.LinuxOnly("run", "Run the pipeline locally, without a cluster"),
	}
}
