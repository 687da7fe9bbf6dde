package testlist

// This file finds what one script does with the exit status of a failed call.

import (
	"cmp"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// effect is the set of what can happen to the status of a failed command.
type effect uint8

const (
	checked   effect = 1 << iota // the script tests it, or says to ignore it
	exits                        // the shell fails, so its caller decides
	discarded                    // the script continues as after a success
)

// position describes the surroundings of a statement.
type position struct {
	status effect // of a failure of the statement
	exit   effect // of a failure of the enclosing shell or subshell
	result effect // of a failure of the enclosing function

	noErrexit  bool // -e has no effect, as in a condition
	ignored    bool // the statement is part of one before "|| true"
	pipeStatus bool // the next statement reads PIPESTATUS

	pipeWriter, pipeReader *syntax.Stmt // the two sides of the nearest pipe
}

func (p position) withStatus(e effect) position {
	p.status = e
	return p
}

func (p position) condition(e effect) position {
	p.noErrexit = true
	p.ignored = false // the script acts on the status before an outer "|| true" can ignore it
	return p.withStatus(e)
}

// maxExpansions limits how often the functions and files of a script are followed.
const maxExpansions = 10_000

// tracer visits the commands of a script in order. It follows functions and sourced files.
type tracer struct {
	matches func(call) bool
	read    func(name string) string
	noTests bool // the list was empty; only a test of the exit status handles any other failure

	options    options
	functions  map[string]*syntax.Stmt
	tested     map[*syntax.Stmt]effect // the commands whose output is tested
	active     []string                // the functions and files that are being followed
	expansions int
	found      effect // of all calls that match
}

func (t *tracer) list(stmts []*syntax.Stmt, p position) {
	for i := range stmts {
		t.findOutputTest(stmts, i, p)
	}

	for i, stmt := range stmts {
		at, rest := p, stmts[i+1:]
		at.pipeStatus = len(rest) > 0 && actsOnStatus(rest, "PIPESTATUS")
		binary, ok := stmt.Cmd.(*syntax.BinaryCmd)
		isAndList := ok && binary.Op == syntax.AndStmt

		switch {
		case t.options.errexit && !p.noErrexit && !isAndList && !at.pipeStatus:
			at.status = p.exit
		case len(rest) == 0:
		case at.pipeStatus || actsOnStatus(rest, "?"):
			at.status = t.handler(&syntax.Block{Stmts: rest}, p)
		default:
			at.status = discarded
		}
		t.stmt(stmt, at)
	}
}

func (t *tracer) subshell(p position, stmts ...*syntax.Stmt) {
	outer := t.options
	p.exit = p.status
	p.result = p.status
	t.list(stmts, p)
	t.options = outer
}

func (t *tracer) stmt(stmt *syntax.Stmt, p position) {
	if stmt.Background {
		t.nested(&syntax.Stmt{Cmd: stmt.Cmd, Redirs: stmt.Redirs}, p.withStatus(discarded))
		return
	}
	if stmt.Negated {
		p = p.condition(p.status | checked)
	}
	for _, redirect := range stmt.Redirs {
		t.nested(redirect, p.withStatus(discarded))
	}

	switch cmd := stmt.Cmd.(type) {
	case nil:
	case *syntax.CallExpr:
		if len(cmd.Args) == 0 { // an assignment has the status of its substitution
			t.nested(cmd, p)
			return
		}
		t.nested(cmd, p.withStatus(discarded))
		t.call(call{p, stmt, wordsOf(cmd)})
	case *syntax.BinaryCmd:
		t.binary(cmd, p)
	case *syntax.Block:
		t.list(cmd.Stmts, p)
	case *syntax.Subshell:
		t.subshell(p, cmd.Stmts...)
	case *syntax.TimeClause:
		t.nested(cmd, p)
	case *syntax.IfClause:
		t.ifClause(cmd, p)
	case *syntax.WhileClause:
		t.list(cmd.Cond, p.condition(checked))
		t.list(cmd.Do, p.withStatus(discarded))
	case *syntax.ForClause:
		t.nested(cmd.Loop, p.withStatus(discarded))
		t.list(cmd.Do, p.withStatus(discarded))
	case *syntax.CaseClause:
		t.nested(cmd.Word, p.withStatus(discarded))
		for _, item := range cmd.Items {
			t.list(item.Stmts, p)
		}
	case *syntax.FuncDecl:
		t.functions[cmd.Name.Value] = cmd.Body
	default: // such as export, local and [[ ]]
		t.nested(cmd, p.withStatus(discarded))
	}
}

// nested visits the substitutions and other statements within a node.
func (t *tracer) nested(node syntax.Node, p position) {
	syntax.Walk(node, func(node syntax.Node) bool {
		switch node := node.(type) {
		case *syntax.CmdSubst:
			inner := p
			inner.noErrexit = true // as in bash
			t.subshell(inner, node.Stmts...)
		case *syntax.ProcSubst:
			t.subshell(p.withStatus(discarded), node.Stmts...)
		case *syntax.Stmt:
			t.subshell(p, node)
		default:
			return true
		}
		return false
	})
}

func (t *tracer) ifClause(clause *syntax.IfClause, p position) {
	for ; clause != nil; clause = clause.Else {
		t.list(clause.Cond, p.condition(t.handler(clause, p)))
		t.list(clause.Then, p)
	}
}

func (t *tracer) binary(cmd *syntax.BinaryCmd, p position) {
	switch cmd.Op {
	case syntax.OrStmt:
		left := p.condition(t.handler(cmd.Y, p))
		left.ignored = ignoresFailure(cmd)
		t.stmt(cmd.X, left)
		t.stmt(cmd.Y, p)
	case syntax.AndStmt:
		t.stmt(cmd.X, p.condition(p.status))
		t.list([]*syntax.Stmt{cmd.Y}, p)
	default:
		outer := t.options
		t.options.pipefail = outer.pipefail || p.pipeStatus

		left := p
		left.pipeWriter = cmd.X
		if !t.options.pipefail {
			left.status = discarded
		}
		t.subshell(left, cmd.X)

		t.options = outer
		p.pipeReader = cmd.Y
		t.subshell(p, cmd.Y)
	}
}

func (t *tracer) call(c call) {
	name, args := c.words[0], c.words[1:]
	if found, ok := t.tested[c.stmt]; ok && c.isSplit() && t.noTests {
		c.position = c.condition(found)
	}
	c.result = c.status

	switch {
	case slices.Contains(noOps, name):
	case name == "set":
		t.options.set(args)
	case name == "eval":
		t.expand(name, func() { t.list(parse(strings.Join(args, " ")), c.position) })
	case (name == "." || name == "source") && len(args) > 0:
		t.expand(args[0], func() { t.list(parse(t.read(args[0])), c.position) })
	case t.matches(c) && t.functions[name] != nil:
		t.wrapper(name, c.position)
	case t.matches(c):
		if c.ignored && t.noTests { // "|| true" may be meant for another command of the pipe
			c.status = checked
		}
		t.found |= c.status
	case t.functions[name] != nil:
		t.expand(name, func() { t.stmt(t.functions[name], c.position) })
	}
}

// wrapper follows a function that gets the failed command as its arguments.
func (t *tracer) wrapper(name string, p position) {
	matches, before := t.matches, t.found
	t.matches = func(c call) bool { return matches(c) || readsParameter(c.stmt, "@") || readsParameter(c.stmt, "*") }
	t.found = 0

	t.expand(name, func() { t.stmt(t.functions[name], p) })

	t.matches = matches
	t.found = before | cmp.Or(t.found, discarded)
}

// expand calls visit for the code of a function or file, unless that is a recursion.
func (t *tracer) expand(name string, visit func()) {
	t.expansions++
	switch {
	case t.expansions > maxExpansions:
		t.found |= discarded
	case !slices.Contains(t.active, name):
		t.active = append(t.active, name)
		visit()
		t.active = t.active[:len(t.active)-1]
	}
}

// handler returns the effect of a status on which the given code depends. Code such as "exit 1" passes the failure on.
func (t *tracer) handler(code syntax.Node, p position) effect {
	found := checked
	syntax.Walk(code, func(node syntax.Node) bool {
		c, ok := node.(*syntax.CallExpr)
		if !ok || len(c.Args) == 0 {
			return true
		}

		words := wordsOf(c)
		name, succeeds := words[0], slices.Equal(words[1:], []string{"0"})
		switch {
		case name == "exit" && !succeeds:
			found |= p.exit
		case name == "return" && !succeeds:
			found |= cmp.Or(p.result, p.status)
		case name == "false":
			found |= p.status
		case t.functions[name] != nil:
			t.expand(name, func() { found |= t.handler(t.functions[name], position{status: p.status, exit: p.exit}) })
		}
		return true
	})
	return found
}
