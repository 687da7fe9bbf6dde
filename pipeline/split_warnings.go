package pipeline

import (
	"cmp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
	"mvdan.cc/sh/v3/syntax"
)

// warnIgnoredLister reports a command that lists the tests for `narwhal split`, and whose failure the shell ignores. If
// it fails after it has printed some names, the other tests do not run. commands is a script or a list of them.
func (r *reader) warnIgnoredLister(commands *yaml.Node, keyPath string, shell Shell) {
	pipefail := shell == ShellBash
	scripts := []*yaml.Node{commands}
	if commands.Kind == yaml.SequenceNode {
		scripts, _ = r.items(commands, keyPath)
	}
	for _, n := range r.flatten(scripts, keyPath) {
		pipefail = pipefail || strings.Contains(n.Value, "pipefail")
		if !strings.Contains(n.Value, "narwhal split") {
			continue
		}
		file, ok := r.parseScript(n.Value)
		if !ok {
			continue
		}
		syntax.Walk(file, func(node syntax.Node) bool {
			if lister := ignoredLister(node, pipefail); lister != nil {
				r.warnf(r.positionIn(n, n.Value[:lister.Pos().Offset()]), "%s: if %s fails after it has listed some tests, "+
					"the step passes without the others; write the list to a file first, then run `narwhal split <FILE`",
					keyPath, quote(sourceOf(n.Value, lister)))
			}
			return true
		})
	}
}

// ignoredLister returns the first command that can fail unnoticed while it passes names to node, if node calls
// `narwhal split` or pipes into it.
func ignoredLister(node syntax.Node, pipefail bool) (lister *syntax.Stmt) {
	if pipe, ok := node.(*syntax.BinaryCmd); ok && pipe.Op == syntax.Pipe && !pipefail && callsSplit(pipe.Y) {
		return firstLister(pipe.X)
	}
	if stmt, ok := node.(*syntax.Stmt); ok && callsSplit(stmt) {
		return substitutedLister(stmt)
	}
	return nil
}

func callsSplit(stmt *syntax.Stmt) bool {
	name, args := simpleCommand(stmt)
	return name == "narwhal" && len(args) > 0 && args[0] == "split"
}

// filters are the commands that only print their arguments or transform their input.
var filters = []string{"echo", "printf", "seq", "cat", "grep", "sed", "sort", "uniq", "cut", "tr", "awk", "head", "tail"}

// firstLister returns the first command of a pipe that is not one of filters, or nil.
func firstLister(stmt *syntax.Stmt) *syntax.Stmt {
	if pipe, ok := stmt.Cmd.(*syntax.BinaryCmd); ok && pipe.Op == syntax.Pipe {
		return cmp.Or(firstLister(pipe.X), firstLister(pipe.Y))
	}
	if name, _ := simpleCommand(stmt); slices.Contains(filters, name) {
		return substitutedLister(stmt)
	}
	return stmt
}

// substitutedLister returns the first lister in a $(…) or <(…) of stmt, or nil.
func substitutedLister(stmt *syntax.Stmt) (lister *syntax.Stmt) {
	syntax.Walk(stmt, func(node syntax.Node) bool {
		var inner []*syntax.Stmt
		switch node := node.(type) {
		case *syntax.CmdSubst:
			inner = node.Stmts
		case *syntax.ProcSubst:
			inner = node.Stmts
		}
		for _, s := range inner {
			lister = cmp.Or(lister, firstLister(s))
		}
		return inner == nil
	})
	return lister
}
