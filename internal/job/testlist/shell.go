package testlist

// This file reads the options and the words of a shell script.

import (
	"cmp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// options are the options of a shell.
type options struct {
	errexit  bool // -e
	pipefail bool
	inline   bool // -c
}

// set applies the arguments of a shell or of its command "set", and returns those after the options.
func (o *options) set(args []string) []string {
	for len(args) > 0 && strings.IndexAny(args[0], "-+") == 0 {
		letters := args[0]
		args = args[1:]
		if letters == "--" {
			break
		}
		if strings.HasPrefix(letters, "--") {
			continue
		}

		var name string
		if strings.Contains(letters, "o") && len(args) > 0 {
			name = args[0]
			args = args[1:]
		}

		on := letters[0] == '-'
		if strings.Contains(letters, "e") || name == "errexit" {
			o.errexit = on
		}
		if name == "pipefail" {
			o.pipefail = on
		}
		o.inline = o.inline || strings.Contains(letters, "c")
	}
	return args
}

// parse returns the statements of a script, or none if it is invalid. It omits those that package script puts
// between the commands of a step, which preserve $?.
func parse(script string) []*syntax.Stmt {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return nil
	}
	return slices.DeleteFunc(file.Stmts, func(stmt *syntax.Stmt) bool {
		return strings.HasPrefix(script[stmt.Pos().Offset():], "{ _narwhal_")
	})
}

// expansion stands for a part of a word that is not known until the script runs.
const expansion = "$"

// text returns a word without its quotes.
func text(word *syntax.Word) string {
	var b strings.Builder
	for _, part := range word.Parts {
		switch part := part.(type) {
		case *syntax.Lit:
			b.WriteString(part.Value)
		case *syntax.SglQuoted:
			b.WriteString(part.Value)
		case *syntax.DblQuoted:
			b.WriteString(text(&syntax.Word{Parts: part.Parts}))
		default:
			b.WriteString(expansion)
		}
	}
	return b.String()
}

func wordsOf(c *syntax.CallExpr) (words []string) {
	for _, word := range c.Args {
		words = append(words, text(word))
	}
	return words
}

// readsParameter reports whether the first command of a statement expands the named parameter.
func readsParameter(stmt *syntax.Stmt, name string) (found bool) {
	switch cmd := stmt.Cmd.(type) {
	case *syntax.BinaryCmd:
		return readsParameter(cmd.X, name)
	case *syntax.IfClause:
		return len(cmd.Cond) > 0 && readsParameter(cmd.Cond[0], name)
	}

	syntax.Walk(stmt, func(node syntax.Node) bool {
		if p, ok := node.(*syntax.ParamExp); ok && p.Param != nil && p.Param.Value == name {
			found = true
		}
		inner, isStmt := node.(*syntax.Stmt)
		return !isStmt || inner == stmt
	})
	return found
}

// actsOnStatus reports whether the first statement reads an exit status from the named parameter, and the script does
// more than print it or store it.
func actsOnStatus(stmts []*syntax.Stmt, parameter string) bool {
	if !readsParameter(stmts[0], parameter) || isCallOf(stmts[0], noOps...) {
		return false
	}
	variable, _ := assignment(stmts[0])
	if variable == "" {
		return true
	}

	used := false
	syntax.Walk(&syntax.Block{Stmts: stmts[1:]}, func(node syntax.Node) bool {
		if name, ok := node.(*syntax.Lit); ok && name.Value == variable { // arithmetic needs no "$"
			used = true
		}
		stmt, isStmt := node.(*syntax.Stmt)
		return !isStmt || !isCallOf(stmt, noOps...)
	})
	return used
}

// noOps are the commands that at most print their arguments.
var noOps = []string{":", "true", "echo", "printf"}

func isCallOf(stmt *syntax.Stmt, names ...string) bool {
	c, ok := stmt.Cmd.(*syntax.CallExpr)
	return ok && len(c.Args) > 0 && slices.Contains(names, text(c.Args[0]))
}

// assignment returns the parts of a statement "name=value". For any other statement, the name is empty.
func assignment(stmt *syntax.Stmt) (name string, value *syntax.Word) {
	c, ok := stmt.Cmd.(*syntax.CallExpr)
	if !ok || len(c.Args) > 0 || len(c.Assigns) != 1 {
		return "", nil
	}
	return c.Assigns[0].Name.Value, cmp.Or(c.Assigns[0].Value, &syntax.Word{})
}

// ignoresFailure reports whether the statement after "||" neither ends the script nor records the failure.
func ignoresFailure(or *syntax.BinaryCmd) bool {
	if name, value := assignment(or.Y); name != "" { // only as in "t=$(...) || t="
		target, _ := assignment(or.X)
		return name == target && text(value) == ""
	}

	writesFile := slices.ContainsFunc(or.Y.Redirs, func(r *syntax.Redirect) bool { return r.Op != syntax.DplOut })
	return isCallOf(or.Y, noOps...) && !writesFile
}
