package help

import (
	"fmt"

	"github.com/spf13/cobra"
)

// LinuxOnly returns a placeholder for a command that this platform lacks. It fails with any arguments and flags.
func LinuxOnly(name, summary string) *cobra.Command {
	return &cobra.Command{
		Use:                name,
		Short:              summary + " (Linux only)",
		DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return fmt.Errorf("`%s` needs Linux; run it on a Linux host or virtual machine", cmd.CommandPath())
		},
	}
}
