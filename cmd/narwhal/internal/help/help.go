// Package help formats the --help output of narwhal's commands. It lists commands by group and flags by section.
//
// Start reading at Install.
package help

import (
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
)

// Install sets the help format for root and all of its subcommands.
func Install(root *cobra.Command) {
	root.SetUsageFunc(func(cmd *cobra.Command) error { return writeUsage(cmd.OutOrStderr(), cmd) })
	root.SetHelpFunc(func(cmd *cobra.Command, _ []string) {
		fmt.Fprintf(cmd.OutOrStdout(), "%s\n\n", Description(cmd))
		if err := writeUsage(cmd.OutOrStdout(), cmd); err != nil {
			cmd.PrintErrln(err)
		}
	})
}

// Description returns the long description of a command, or its summary if it has none.
func Description(cmd *cobra.Command) string {
	if cmd.Long != "" {
		return cmd.Long
	}
	return cmd.Short + "."
}

// writeUsage prints the synopsis, subcommands, examples and flags of a command.
func writeUsage(out io.Writer, cmd *cobra.Command) error {
	var b strings.Builder
	fmt.Fprintf(&b, "Usage:\n  %s\n", strings.Join(Synopsis(cmd), "\n  "))
	writeCommands(&b, cmd)
	if cmd.HasExample() {
		b.WriteString("\nExamples:\n")
		for line := range strings.SplitSeq(cmd.Example, "\n") {
			b.WriteString(strings.TrimRight("  "+line, " ") + "\n")
		}
	}
	for _, s := range usageSections(cmd) {
		fmt.Fprintf(&b, "\n%s:\n%s", s.Title, s.Flags.FlagUsagesWrapped(terminalWidth(out)))
	}
	if cmd.HasAvailableSubCommands() {
		fmt.Fprintf(&b, "\nRun \"%s COMMAND --help\" for more information about a command.\n", cmd.CommandPath())
	}
	_, err := io.WriteString(out, b.String())
	return err
}

// Synopsis returns the ways to invoke a command, one per line. A command that has subcommands and no flags of its own
// only groups them, so its synopsis shows just the form with a subcommand.
func Synopsis(cmd *cobra.Command) []string {
	var lines []string
	hasFlags := hasOwnFlags(cmd)
	if hasFlags || !cmd.HasAvailableSubCommands() {
		line := cmd.CommandPath()
		if hasFlags {
			line += " [flags]"
		}
		lines = append(lines, line+strings.TrimPrefix(cmd.Use, cmd.Name()))
	}
	if cmd.HasAvailableSubCommands() {
		lines = append(lines, cmd.CommandPath()+" COMMAND")
	}
	return lines
}

// Subcommands returns the subcommands that help lists under a group, sorted by name. The empty ID selects the
// subcommands that have no group.
func Subcommands(cmd *cobra.Command, groupID string) []*cobra.Command {
	var list []*cobra.Command
	for _, sub := range cmd.Commands() {
		if !sub.Hidden && sub.GroupID == groupID {
			list = append(list, sub)
		}
	}
	return list
}

func writeCommands(w io.Writer, cmd *cobra.Command) {
	groups := cmd.Groups()
	if len(groups) == 0 {
		groups = []*cobra.Group{{Title: "Available Commands"}}
	}
	for _, group := range groups {
		for i, sub := range Subcommands(cmd, group.ID) {
			if i == 0 {
				fmt.Fprintf(w, "\n%s:\n", group.Title)
			}
			fmt.Fprintf(w, "  %-*s %s\n", sub.NamePadding(), sub.Name(), sub.Short)
		}
	}
}

// terminalWidth returns the width to wrap flag descriptions at. It returns 0 (no wrapping) if w is not a terminal, so
// that grep finds a flag with its whole description.
func terminalWidth(w io.Writer) int {
	if file, ok := w.(*os.File); ok {
		if width, _, err := term.GetSize(int(file.Fd())); err == nil {
			return width
		}
	}
	return 0
}
