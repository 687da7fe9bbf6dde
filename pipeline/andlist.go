package pipeline

import (
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"
	"mvdan.cc/sh/v3/syntax"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Limits on the shell text that is parsed for warnings, in bytes. maxLintedScript also bounds the parser's
// recursion.
const (
	maxLintedScript = 16 << 10
	maxLintedTotal  = 256 << 10
)

var (
	// narwhalSyntax matches the parts of a command that narwhal rewrites and that a shell cannot parse.
	narwhalSyntax = lazyregexp.New(`\$\$\{|\$\{(matrix|inputs|needs)\.[^}\n]*\}`)
	quietFlag     = lazyregexp.New(`^(-[a-zA-Z]*q[a-zA-Z]*|--quiet|--silent)$`)
)

// warnIgnoredAndList reports a top-level `a && b` before the last statement of a script of several lines. The shell's
// -e option does not apply to a, so the script continues if a fails.
func (r *reader) warnIgnoredAndList(n *yaml.Node, keyPath, script string) {
	if !strings.Contains(script, "&&") || !strings.Contains(strings.TrimSpace(script), "\n") {
		return
	}
	file, ok := r.parseScript(script)
	if !ok {
		return
	}
	errexit := true
	for i, stmt := range file.Stmts[:max(len(file.Stmts)-1, 0)] {
		errexit = errexitAfter(stmt, errexit)
		ignored := ignoredOperand(stmt)
		if ignored == nil || !errexit || stmt.Background || strings.Contains(sourceOf(script, file.Stmts[i+1]), "$?") {
			continue
		}
		r.warnf(r.positionIn(n, script[:stmt.Pos().Offset()]),
			`%s: a failure of %s does not fail the step, because "sh -e" ignores commands before "&&"; `+
				`put each command on its own line, or append "|| exit 1"`, keyPath, quote(sourceOf(script, ignored)))
	}
}

// parseScript parses a script for warnings. ok is false if the script is invalid or exceeds a limit.
func (r *reader) parseScript(script string) (file *syntax.File, ok bool) {
	if len(script) > maxLintedScript || r.parsed > maxLintedTotal {
		return nil, false
	}
	r.parsed += len(script)
	shell := narwhalSyntax.ReplaceAllStringFunc(script, func(s string) string { return strings.Repeat("_", len(s)) })
	file, err := syntax.NewParser().Parse(strings.NewReader(shell), "")
	return file, err == nil
}

// sourceOf returns the text of a node of a script.
func sourceOf(script string, node syntax.Node) string {
	end := min(int(node.End().Offset()), len(script))
	return script[min(int(node.Pos().Offset()), end):end]
}

// ignoredOperand returns the first command before an "&&" in stmt that is not a test, or nil.
func ignoredOperand(stmt *syntax.Stmt) *syntax.Stmt {
	list, ok := stmt.Cmd.(*syntax.BinaryCmd)
	if !ok || list.Op != syntax.AndStmt {
		return nil
	}
	if first := ignoredOperand(list.X); first != nil {
		return first
	}
	operand := list.X
	if inner, ok := operand.Cmd.(*syntax.BinaryCmd); ok && (inner.Op == syntax.AndStmt || inner.Op == syntax.OrStmt) {
		operand = inner.Y
	}
	if isCondition(operand) {
		return nil
	}
	return operand
}

// isCondition reports whether stmt is a test, for which a non-zero status is an expected result.
func isCondition(stmt *syntax.Stmt) bool {
	if stmt.Negated {
		return true
	}
	switch cmd := stmt.Cmd.(type) {
	case *syntax.TestClause, *syntax.ArithmCmd:
		return true
	case *syntax.BinaryCmd: // a pipeline has the status of its last command
		return isCondition(cmd.Y)
	}
	switch name, args := simpleCommand(stmt); name {
	case "[", "test", "which", "type":
		return true
	case "command":
		return slices.Contains(args, "-v")
	case "grep":
		return slices.ContainsFunc(args, quietFlag.MatchString)
	default:
		return false
	}
}

// errexitAfter returns the state of the shell's -e option after stmt.
func errexitAfter(stmt *syntax.Stmt, on bool) bool {
	name, args := simpleCommand(stmt)
	if name != "set" {
		return on
	}
	for i, arg := range args {
		if arg == "errexit" && i > 0 {
			on = strings.HasPrefix(args[i-1], "-")
		} else if strings.IndexAny(arg, "-+") == 0 && strings.Contains(arg, "e") {
			on = arg[0] == '-'
		}
	}
	return on
}

// simpleCommand returns the name and arguments of a simple command. Words that are not literals are empty.
func simpleCommand(stmt *syntax.Stmt) (name string, args []string) {
	call, ok := stmt.Cmd.(*syntax.CallExpr)
	if !ok || len(call.Args) == 0 {
		return "", nil
	}
	for _, word := range call.Args[1:] {
		args = append(args, word.Lit())
	}
	return call.Args[0].Lit(), args
}

// positionIn returns a node at the position in the file that follows before, which is a prefix of n's value. Only a
// literal block keeps its lines, so for other scalars it returns n.
func (r *reader) positionIn(n *yaml.Node, before string) *yaml.Node {
	if n.Style&yaml.LiteralStyle == 0 || !strings.HasPrefix(n.Value, before) {
		return n
	}
	file, _ := r.files.locate(n)
	line, start := n.Line+1+strings.Count(before, "\n"), strings.LastIndexByte(before, '\n')+1
	text, ok := file.line(line - file.base)
	if !ok {
		return n
	}
	content, _, _ := strings.Cut(n.Value[start:], "\n")
	indent, ok := strings.CutSuffix(text, content)
	if !ok {
		return n
	}
	return &yaml.Node{Line: line, Column: len(indent) + utf8.RuneCountInString(before[start:]) + 1}
}
