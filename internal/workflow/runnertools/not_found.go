package runnertools

import (
	"bytes"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

const commandName = `(\w[\w.+-]{0,63})`

// maxLine is the length in bytes up to which a line can be a message of notFound.
const maxLine = 512

var (
	// notFound matches the messages of shells and sudo, of make, env and xargs, and of Go, Node.js and actions.
	notFound = lazyregexp.New(`^(?:\S*sh|sudo|\S+: (?:line )?\d+): (?:exec: )?` + commandName + `: (?:command )?not found\s*$` +
		`|^(?:g?make(?:\[\d+\])?|\S*\benv|xargs): ['‘]?` + commandName + `['’]?: No such file or directory\s*$` +
		`|exec: "` + commandName + `": executable file not found` +
		`|\bspawn(?:Sync)? ` + commandName + ` ENOENT` +
		`|Unable to locate executable file: ` + commandName + `\. `)
	// fileNotFound matches Python's message, which is the same for a command and for a file.
	fileNotFound = lazyregexp.New(`^FileNotFoundError: \[Errno 2\] No such file or directory: '` + commandName + `'`)
	// notFoundSigns keeps the expressions away from nearly all output.
	notFoundSigns = []string{"not found", "No such file", "ENOENT", "Unable to locate"}
)

// NotFound returns the commands that lines of output report as missing.
func NotFound(lines []byte) (commands []string) {
	if !hasSign(lines) {
		return nil
	}

	for line := range bytes.Lines(lines) {
		isDebug := bytes.HasPrefix(line, []byte("::debug::")) // actions/cache reports an optional zstd in this way
		if len(line) > maxLine || isDebug || !hasSign(line) {
			continue
		}
		if match := notFound.FindSubmatch(line); match != nil {
			commands = append(commands, string(bytes.Join(match[1:], nil))) // only one group has matched
		} else if match := fileNotFound.FindSubmatch(line); match != nil {
			if _, isTool := Find(string(match[1])); isTool {
				commands = append(commands, string(match[1]))
			}
		}
	}
	return commands
}

func hasSign(text []byte) bool {
	for _, sign := range notFoundSigns {
		if bytes.Contains(text, []byte(sign)) {
			return true
		}
	}
	return false
}
