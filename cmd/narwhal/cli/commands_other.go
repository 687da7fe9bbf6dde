//go:build !linux

package cli

import (
	"github.com/spf13/cobra"

	"github.com/codepr/narwhal/cmd/narwhal/internal/help"
)

func drillCommand() *cobra.Command {
	return help.LinuxOnly("drill", "Test failover by killing nodes under load")
}

func snapshotCommand(string) *cobra.Command {
	return help.LinuxOnly("snapshot", "Back up and restore the cluster state")
}

// hostChecker returns nil, because this host cannot run a node.
func (*doctorRun) hostChecker() (hostChecker, error) { return nil, nil }
