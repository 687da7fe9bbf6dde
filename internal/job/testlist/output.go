package testlist

// This file finds the calls whose script tests for empty output instead of the exit status.

import (
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"
)

// findOutputTest adds to t.tested if stmts[i] branches on whether a command has printed anything.
func (t *tracer) findOutputTest(stmts []*syntax.Stmt, i int, p position) {
	t.findTestOf(stmts[i], stmts[:i], stmts[i+1:], p)

	// An earlier branch can skip the test of an "elif", so that covers only its own command and branches.
	clause, _ := stmts[i].Cmd.(*syntax.IfClause)
	for ; clause != nil && clause.Else != nil; clause = clause.Else {
		t.findTestOf(&syntax.Stmt{Cmd: clause.Else}, nil, nil, p)
	}
}

// findTestOf is findOutputTest for the first condition of stmt, which runs between before and after.
func (t *tracer) findTestOf(stmt *syntax.Stmt, before, after []*syntax.Stmt, p position) {
	cond, ifOutput, ifEmpty := branches(stmt)
	if cond == nil {
		return
	}
	producer, trueIfEmpty := testedCommand(cond, before)
	if producer == nil {
		return
	}

	if trueIfEmpty != cond.Negated {
		ifOutput, ifEmpty = ifEmpty, ifOutput
	}
	if slices.ContainsFunc(ifEmpty, func(s *syntax.Stmt) bool { return isCallOf(s, "exit", "return", "continue") }) {
		ifOutput = slices.Concat(ifOutput, after)
	}

	found := t.handler(stmt, p)
	t.tested[lastOfPipe(producer)] = found

	// The test also covers a repetition of the command that runs only if there was output.
	command := source(producer)
	syntax.Walk(&syntax.Block{Stmts: ifOutput}, func(node syntax.Node) bool {
		if pipe, ok := node.(*syntax.BinaryCmd); ok && pipe.Op == syntax.Pipe && source(pipe.Y) == command {
			return false // it has another input
		}
		if s, ok := node.(*syntax.Stmt); ok && source(s) == command {
			t.tested[lastOfPipe(s)] = found
		}
		return true
	})
}

// branches returns the first condition of a statement, or nil, and the code that depends on it.
func branches(stmt *syntax.Stmt) (cond *syntax.Stmt, ifTrue, ifFalse []*syntax.Stmt) {
	switch cmd := stmt.Cmd.(type) {
	case *syntax.IfClause:
		if cmd.Else != nil && len(cmd.Else.Cond) == 0 {
			ifFalse = cmd.Else.Then
		}
		if len(cmd.Cond) == 1 {
			return cmd.Cond[0], cmd.Then, ifFalse
		}
	case *syntax.WhileClause:
		if len(cmd.Cond) == 1 && cmd.Until {
			return cmd.Cond[0], nil, cmd.Do
		}
		if len(cmd.Cond) == 1 {
			return cmd.Cond[0], cmd.Do, nil
		}
	case *syntax.BinaryCmd:
		if cond, ifTrue, ifFalse = branches(cmd.X); cond != nil {
			return cond, ifTrue, ifFalse
		}

		right := []*syntax.Stmt{cmd.Y}
		if block, ok := cmd.Y.Cmd.(*syntax.Block); ok {
			right = block.Stmts
		}
		if cmd.Op == syntax.AndStmt {
			return cmd.X, right, nil
		}
		if cmd.Op == syntax.OrStmt {
			return cmd.X, nil, right
		}
	}
	return nil, nil, nil
}

// testedCommand returns the command whose output a condition tests for being empty, or nil.
func testedCommand(cond *syntax.Stmt, before []*syntax.Stmt) (_ *syntax.Stmt, trueIfEmpty bool) {
	if pipe, ok := cond.Cmd.(*syntax.BinaryCmd); ok && pipe.Op == syntax.Pipe {
		if c, ok := pipe.Y.Cmd.(*syntax.CallExpr); ok {
			if line := strings.Join(wordsOf(c), " "); line == "grep -q ." || line == "grep ." {
				return pipe.X, false
			}
		}
	}

	op, word := unaryTest(cond)
	switch op {
	case "-n", "-z":
		if name, value := assignment(previous(before)); name != "" && readsParameter(cond, name) {
			word = value
		}
		return substitution(word), op == "-z"
	case "-s":
		writes := func(r *syntax.Redirect) bool {
			return r.Op == syntax.RdrOut && r.N == nil && source(r.Word) == source(word)
		}
		if last := previous(before); slices.ContainsFunc(lastOfPipe(last).Redirs, writes) {
			return last, false
		}
	}
	return nil, false
}

// unaryTest returns the operator and the operand of a test such as [ -n "$a" ], to which it converts [ "$a" != "" ].
func unaryTest(stmt *syntax.Stmt) (op string, _ *syntax.Word) {
	var args []*syntax.Word
	switch cmd := stmt.Cmd.(type) {
	case *syntax.TestClause:
		if test, ok := cmd.X.(*syntax.UnaryTest); ok {
			if word, ok := test.X.(*syntax.Word); ok {
				return test.Op.String(), word
			}
		}
	case *syntax.CallExpr:
		if isCallOf(stmt, "[", "test") {
			args = slices.DeleteFunc(slices.Clone(cmd.Args[1:]), func(w *syntax.Word) bool { return text(w) == "]" })
		}
	}

	switch {
	case len(args) == 1:
		return "-n", args[0]
	case len(args) == 2:
		return text(args[0]), args[1]
	case len(args) == 3 && text(args[2]) == "":
		return map[string]string{"=": "-z", "==": "-z", "!=": "-n"}[text(args[1])], args[0]
	}
	return "", nil
}

// previous returns the last statement that does more than print or set options, or an empty one.
func previous(stmts []*syntax.Stmt) *syntax.Stmt {
	for _, stmt := range slices.Backward(stmts) {
		if !isCallOf(stmt, "set") && !isCallOf(stmt, noOps...) {
			return stmt
		}
	}
	return &syntax.Stmt{}
}

// substitution returns the command of a word that is only "$(command)", or nil.
func substitution(word *syntax.Word) *syntax.Stmt {
	if len(word.Parts) != 1 {
		return nil
	}
	if quoted, ok := word.Parts[0].(*syntax.DblQuoted); ok {
		return substitution(&syntax.Word{Parts: quoted.Parts})
	}
	if s, ok := word.Parts[0].(*syntax.CmdSubst); ok && len(s.Stmts) == 1 {
		return s.Stmts[0]
	}
	return nil
}

func lastOfPipe(stmt *syntax.Stmt) *syntax.Stmt {
	if pipe, ok := stmt.Cmd.(*syntax.BinaryCmd); ok && pipe.Op == syntax.Pipe {
		return pipe.Y
	}
	return stmt
}

func source(node syntax.Node) string {
	var b strings.Builder
	_ = syntax.NewPrinter(syntax.SingleLine(true)).Print(&b, node) // statements and words can always be printed
	return b.String()
}
