package book

import (
	"strings"

	"github.com/codepr/narwhal/joblog"
)

// lineRange is an inclusive range of line numbers.
type lineRange struct{ from, to int }

// trackCommand records the line that was just added if it echoes a command. The first line of an echo starts with
// "$ ", and further lines with "> ".
func (idx *Index) trackCommand(l joblog.Line) {
	if !l.Command {
		return
	}
	if idx.commands == nil {
		idx.commands = make(map[int]lineRange)
	}
	command, ok := idx.commands[l.Step]
	if !ok || !strings.HasPrefix(l.Text, ">") {
		command.from = idx.lines
	}
	command.to = idx.lines
	idx.commands[l.Step] = command
}

// LastCommand returns the first and last line of the last command that a step started, or zeros if it started none.
func (idx *Index) LastCommand(step int) (from, to int) {
	command := idx.commands[step]
	return command.from, command.to
}
