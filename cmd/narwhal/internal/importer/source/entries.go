package source

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// OneScript returns commands that behave like the entries of a script in GitLab, Woodpecker and Drone.
//
// These systems run the entries as lines of one script under "set -e", and print each before it runs. The script
// therefore continues after a false "a && b" or "! a", and $? is 0 at the start of an entry. narwhal checks and keeps
// the status of each entry, so an entry for which that matters gets the further line "true".
func OneScript(entries []draft.Text) []draft.Text {
	if len(entries) < 2 {
		return entries
	}
	var lines, joined []string
	for _, entry := range entries {
		lines = append(lines, string(entry.Map(draft.Lit, func(string) draft.Text { return "value" })))
		joined = append(joined, string(entry))
	}
	file, err := ParseShell(strings.Join(lines, "\n"))
	if err != nil {
		return []draft.Text{draft.Text(strings.Join(joined, "\n"))}
	}
	out, rest, end := slices.Clone(entries), file.Stmts, 0
	for i, line := range lines[:len(lines)-1] {
		end += len(line) + 1
		var last *syntax.Stmt // the last statement that ends in this entry
		for len(rest) > 0 && int(rest[0].End().Offset()) < end {
			last, rest = rest[0], rest[1:]
		}
		if last == nil || len(rest) > 0 && int(rest[0].Pos().Offset()) < end {
			continue
		}
		if escapesErrexit(last) || strings.Contains(lines[i+1], "$?") || strings.Contains(lines[i+1], "PIPESTATUS") {
			out[i] = draft.Text(strings.TrimSuffix(string(out[i]), "\n")) + "\ntrue\n"
		}
	}
	return out
}

// escapesErrexit reports whether a statement can have a status other than 0 at which "set -e" does not exit.
func escapesErrexit(stmt *syntax.Stmt) bool {
	if stmt.Negated {
		return true
	}
	endsSo := func(body []*syntax.Stmt) bool { return len(body) > 0 && escapesErrexit(body[len(body)-1]) }
	switch cmd := stmt.Cmd.(type) {
	case *syntax.BinaryCmd:
		return cmd.Op == syntax.AndStmt || cmd.Op == syntax.OrStmt && escapesErrexit(cmd.Y)
	case *syntax.Block:
		return endsSo(cmd.Stmts)
	case *syntax.IfClause:
		return endsSo(cmd.Then) || cmd.Else != nil && escapesErrexit(&syntax.Stmt{Cmd: cmd.Else})
	case *syntax.ForClause:
		return endsSo(cmd.Do)
	case *syntax.WhileClause:
		return endsSo(cmd.Do)
	case *syntax.CaseClause:
		return slices.ContainsFunc(cmd.Items, func(item *syntax.CaseItem) bool { return endsSo(item.Stmts) })
	case *syntax.TimeClause:
		return cmd.Stmt != nil && escapesErrexit(cmd.Stmt)
	}
	return false
}
