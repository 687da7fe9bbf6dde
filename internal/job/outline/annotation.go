package outline

import (
	"io/fs"
	"path"
	"strconv"
	"strings"

	"github.com/codepr/narwhal/internal/job/workflowcmd"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/joblog/ansi"
)

// The levels of annotations, which are also the names of their commands.
const (
	Error   = "error"
	Warning = "warning"
	Notice  = "notice"
)

// levels lists the levels by importance.
var levels = [...]string{Error, Warning, Notice}

// Limits on the text of a command. Longer text is truncated.
const (
	maxMessageBytes = 4 << 10
	maxMessageLines = 50
	maxTitleBytes   = 255 // of an annotation or a group
	maxFileBytes    = 1 << 10
)

// Annotation is a message about the code. Its text has no colours or control characters, except that Message may
// have line feeds and tabs. A number is 0 if the command did not give a valid one.
type Annotation struct {
	Level, Title, Message string

	File                  string
	Line, EndLine, Column int

	LogLine int
}

// newAnnotation converts an error, warning or notice command.
func newAnnotation(c workflowcmd.Command) Annotation {
	number := func(key string) int {
		n, err := strconv.ParseUint(strings.TrimSpace(c.Property(key)), 10, 31)
		if err != nil {
			return 0
		}
		return int(n)
	}
	a := Annotation{
		Level: c.Name, Title: plainLine(c.Property("title"), maxTitleBytes), Message: plainMessage(c.Data()),
		File: plainLine(c.Property("file"), maxFileBytes), Line: number("line"), EndLine: number("endLine"),
		Column: number("col"),
	}
	if a.Line == 0 {
		a.Line = a.EndLine
	}
	if a.EndLine <= a.Line {
		a.EndLine = 0
	}
	return a
}

// Location formats a place in a file as compilers do. It is empty without a file.
func Location(file string, line, column int) string {
	if file == "" || line == 0 {
		return file
	}
	if column == 0 {
		return file + ":" + strconv.Itoa(line)
	}
	return file + ":" + strconv.Itoa(line) + ":" + strconv.Itoa(column)
}

// containerWorkspace is the directory of the checkout in a job's container. Many tools print absolute paths.
const containerWorkspace = "/narwhal/src/"

// RepoPath returns the path in the repository of a file that a job has named. ok is false if the file is outside.
func RepoPath(file string) (_ string, ok bool) {
	file = path.Clean(strings.TrimPrefix(file, containerWorkspace))
	return file, file != "." && fs.ValidPath(file) && !strings.Contains(file, `\`)
}

// plainLine returns the visible text of the first line. The result does not keep text in memory.
func plainLine(text string, limit int) string {
	first, _, _ := strings.Cut(text, "\n")
	return strings.Clone(display.Line(ansi.Text(display.Truncate(first, 2*limit)), limit))
}

// plainMessage returns the visible text of a message. The result does not keep text in memory.
func plainMessage(text string) string {
	text = strings.ReplaceAll(display.Truncate(text, maxMessageBytes), "\r\n", "\n")
	lines := strings.SplitN(strings.ReplaceAll(text, "\r", "\n"), "\n", maxMessageLines+1)
	if len(lines) > maxMessageLines {
		lines[maxMessageLines] = "…"
	}
	for i, line := range lines {
		lines[i] = ansi.Text(line)
	}
	return strings.Clone(strings.TrimSpace(strings.Join(lines, "\n")))
}
