package woodpecker

// Both systems replace ${NAME} in the text of a file before they parse it, with some of bash's operators. They also
// replace $$ with $, \\ with \ and \/ with /. This file does the same, but with placeholders, because the values are
// not known yet.

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/source"
)

// placeholder encloses the index of a substitution. It is a private-use character.
const placeholder = "\uE000"

// substitution is one ${…} in a file.
type substitution struct {
	at             draft.Pos
	index          int    // distinguishes equal substitutions on one line
	name, operator string // such as CI_COMMIT_SHA and :0:8
}

func (s substitution) String() string { return "${" + s.name + s.operator + "}" }

type substitutions []substitution

// mask returns the file with a placeholder for each substitution.
func (all *substitutions) mask(f source.File) (source.File, error) {
	var b strings.Builder
	at := draft.Pos{File: f.Name}
	for line := range strings.Lines(string(f.Data)) {
		if at.Line++; strings.Contains(line, placeholder) {
			return f, draft.Problem{Pos: at, Cause: "the character U+E000 is not supported", Fix: "remove it"}
		}
		for closed := true; line != ""; {
			size := 1
			switch {
			case strings.HasPrefix(line, "$$"):
				size = 2
			case strings.HasPrefix(line, `\\`), strings.HasPrefix(line, `\/`):
				line = line[1:]
			case strings.HasPrefix(line, "${") && closed:
				end := closingBrace(line)
				if closed = end > 0; closed {
					name := source.Identifier(line[len("${"):end])
					b.WriteString(placeholder + strconv.Itoa(len(*all)) + placeholder)
					*all = append(*all, substitution{at, len(*all), name, line[len("${")+len(name) : end]})
					line = line[end+1:]
					continue
				}
			}
			b.WriteByte(line[0])
			line = line[size:]
		}
	}
	return source.File{Name: f.Name, Data: []byte(b.String())}, nil
}

// closingBrace returns the index of the } that matches the first { in s, or -1.
func closingBrace(s string) int {
	depth := 0
	for i, c := range s {
		if c == '{' {
			depth++
		} else if c == '}' {
			if depth--; depth == 0 {
				return i
			}
		}
	}
	return -1
}

// replace returns s with each placeholder replaced.
func (all substitutions) replace(s string, value func(substitution) draft.Text) draft.Text {
	var b strings.Builder
	for i, part := range strings.Split(s, placeholder) {
		if index, err := strconv.ParseUint(part, 10, 31); i%2 == 1 && err == nil && int(index) < len(all) {
			b.WriteString(string(value(all[index])))
		} else {
			b.WriteString(string(draft.Lit(part)))
		}
	}
	return draft.Text(b.String())
}

// unmask returns s with the substitutions as they are written in the file.
func (all substitutions) unmask(s string) string {
	return all.replace(s, func(sub substitution) draft.Text { return draft.Lit(sub.String()) }).String()
}

// text returns a scalar that is not a command.
func (w *workflow) text(n *source.Node) draft.Text {
	return w.substitutions.replace(w.moveWorkspace(n), func(sub substitution) draft.Text {
		value, known := w.variable(sub.at, sub.name)
		if !known {
			value = w.serverVariable(sub)
		}
		return w.apply(sub, value)
	})
}

func (w *workflow) texts(n *source.Node) []draft.Text {
	var all []draft.Text
	for _, item := range n.Flat() {
		all = append(all, w.text(item))
	}
	return all
}

// commands returns the commands of a step.
func (w *workflow) commands(n *source.Node) []draft.Text {
	var scripts []string
	for _, item := range n.Flat() {
		w.defineVariablesIn(item)
		if script := w.moveWorkspace(item); strings.TrimSpace(script) != "" {
			scripts = append(scripts, script)
		}
	}
	quoted, verbatim := unexpandedParts(strings.Join(scripts, "\n"))
	var commands []draft.Text
	for _, script := range scripts {
		commands = append(commands, w.substitutions.replace(script, func(sub substitution) draft.Text {
			value := w.commandValue(sub)
			switch {
			case len(value.Refs()) == 0:
			case w.substitutions.occursIn(verbatim, sub):
				w.Problem(sub.at, sub.String()+" is in a quoted here-document or in a script that is not valid shell",
					"rewrite the command so that the shell expands the variable")
			case w.substitutions.occursIn(quoted, sub):
				return `'"` + value + `"'`
			}
			return value
		}))
	}
	return commands
}

func (all substitutions) occursIn(s string, sub substitution) (found bool) {
	all.replace(s, func(other substitution) draft.Text {
		found = found || other == sub
		return ""
	})
	return found
}

// unexpandedParts returns the parts of a script in which a shell does not expand variables: those in single quotes,
// and the others.
func unexpandedParts(script string) (quoted, verbatim string) {
	if !strings.Contains(script, placeholder) || !strings.Contains(script, "'") && !strings.Contains(script, "<<") {
		return "", ""
	}
	file, err := source.ParseShell(script)
	if err != nil {
		return "", script
	}
	syntax.Walk(file, func(n syntax.Node) bool {
		switch n := n.(type) {
		case *syntax.SglQuoted:
			quoted += n.Value
		case *syntax.Redirect:
			if n.Hdoc != nil && strings.ContainsAny(source.ShellText(script, n.Word), `'"\`) {
				verbatim += n.Hdoc.Lit()
			}
		}
		return true
	})
	return quoted, verbatim
}

// commandValue returns what replaces a substitution in a command.
func (w *workflow) commandValue(sub substitution) draft.Text {
	if sub.operator == "" && w.readsStatus(sub.name) {
		return draft.Ref(sub.name)
	}
	value, known := w.variable(sub.at, sub.name)
	switch {
	case !known:
		w.Note(sub.at, fmt.Sprintf("the shell now expands ${%s}; %s replaced it with a variable of its server, "+
			"or with nothing", sub.name, w.system))
		return draft.Lit(sub.String())
	case sub.operator == "" && len(value.Refs()) > 0:
		w.job.Env.Set(sub.name, value)
		return draft.Ref(sub.name)
	}
	return w.apply(sub, value)
}

// apply returns a value after the operator of a substitution.
func (w *workflow) apply(sub substitution, value draft.Text) draft.Text {
	if sub.operator == "" {
		return value
	}
	word, available := w.values.Word(value)
	script := operatorScript(word, sub.operator)
	if !available || script == "" {
		w.Problem(sub.at, "the substitution "+draft.Quote(sub.String())+" is not supported",
			"compute the value in a command")
		return value
	}
	return w.values.Add(sub.name, script)
}

// operatorScript returns a POSIX script that prints a word after an operator, or "" if the operator is not supported.
func operatorScript(word draft.Text, operator string) draft.Text {
	match := func(pattern string) []string {
		return regexp.MustCompile("^" + pattern + "$").FindStringSubmatch(operator)
	}
	filter := func(command string) draft.Text { return "printf %s " + word + " | " + draft.Lit(command) }
	expand := func(operator string) draft.Text { return "v=" + word + `; printf %s "${v` + draft.Lit(operator) + `}"` }
	const plain = `[\w ./@:+,=-]`
	if m := match(`:(\d{1,4})(?::([1-9]\d{0,3}))?`); m != nil {
		start, _ := strconv.Atoi(m[1]) // the pattern has only digits
		if length, err := strconv.Atoi(m[2]); err == nil {
			return filter(fmt.Sprintf("cut -c %d-%d", start+1, start+length))
		}
		return filter(fmt.Sprintf("cut -c %d-", start+1))
	}
	if m := match(`(?:=|:=|:-)(` + plain + `*)`); m != nil {
		return expand(":-" + m[1])
	}
	if match(`(##?|%%?)(`+plain+`|[*?])+`) != nil {
		return expand(operator)
	}
	if m := match(`/([/#%]?)((?:[\w.@:+-]|\\/)+)/((?:[\w.@:+/-]|\\/)*)`); m != nil {
		old := strings.NewReplacer(`\/`, "/", ".", `\.`).Replace(m[2])
		format := map[string]string{"": "s,%s,%s,", "/": "s,%s,%s,g", "#": "s,^%s,%s,", "%": "s,%s$,%s,"}[m[1]]
		return filter("sed " + draft.ShellQuote(fmt.Sprintf(format, old, strings.ReplaceAll(m[3], `\/`, "/"))))
	}
	return map[string]draft.Text{",,": filter("tr A-Z a-z"), "^^": filter("tr a-z A-Z")}[operator]
}
