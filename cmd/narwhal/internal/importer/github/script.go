package github

import (
	"slices"
	"strconv"
	"strings"

	"github.com/rhysd/actionlint"

	"github.com/codepr/narwhal/cmd/narwhal/internal/importer/draft"
)

// script converts the expressions in a script. Constants of the file are pasted, as GitHub does. Any other value
// becomes a variable.
func (s *step) script(in *actionlint.String, isShell bool) draft.Text {
	segments, err := parseTemplate(in.Value)
	s.checked(in, result{err: err})
	var out draft.Text
	for _, seg := range segments {
		if out += seg.text; seg.expr == nil {
			break
		}
		state := quotingAfter(string(out))
		text := s.variableFor(s.checked(in, s.expression(seg, func(text string) bool {
			return isShell && state != inLiteral && !strings.ContainsAny(text, "\"'`$\\;&|<>(){}#~!") &&
				(state != unquoted || !strings.Contains(text, " ") && !startsCommand(out))
		})))
		for i, piece := range pieces(text) {
			switch {
			case i%2 == 0:
				out += draft.Text(piece)
			case !isShell || state == inLiteral:
				s.problem(in.Pos, draft.Quote(seg.source)+" is in a place where no variable is expanded",
					`pass the value in "env", and read it from there`)
			case state == singleQuoted:
				out += `'"` + s.parameter(piece) + `"'`
			default:
				out += s.parameter(piece)
			}
		}
	}
	return out
}

// startsCommand reports whether the text after code would be a command's name or an assignment.
func startsCommand(code draft.Text) bool {
	rest := strings.TrimRight(string(code), " \t")
	return rest == "" || strings.ContainsAny(rest[len(rest)-1:], "\n;&|(")
}

// variableFor returns the text of a value. If it differs between builds, the prologue computes it.
func (s *step) variableFor(all choices) draft.Text {
	if text, ok := all.single(); ok {
		return text
	}
	s.computed++
	name := "VALUE_" + strconv.Itoa(s.computed)
	s.compute(name, all)
	return ref(shellPrefix + name)
}

// parameter returns the shell's expansion of a reference.
func (s *step) parameter(name string) draft.Text {
	if secret, ok := strings.CutPrefix(name, secretPrefix); ok {
		s.result.Env.Put(draft.Variable{Name: "SECRET_" + secret, Secret: secret})
		return draft.Lit("${SECRET_" + secret + "}")
	}
	if expansion, ok := strings.CutPrefix(name, shellPrefix); ok {
		return draft.Lit("${" + expansion + "}")
	}
	return ref(name)
}

// word returns t as one word of a shell.
func (s *step) word(t draft.Text) draft.Text {
	var out draft.Text
	for i, piece := range pieces(t) {
		switch {
		case i%2 == 1:
			out += `"` + s.parameter(piece) + `"`
		case piece != "" || t == "":
			out += draft.Lit(draft.ShellQuote(piece))
		}
	}
	return out
}

// quoting is the state of a shell's lexer.
type quoting int

const (
	unquoted quoting = iota
	singleQuoted
	doubleQuoted // or in a here-document
	inLiteral    // in a here-document with a quoted delimiter, or after a backslash
)

// quotingAfter returns the state at the end of some shell code.
func quotingAfter(code string) quoting {
	stack := []quoting{unquoted}
	var delimiters []string
	for i := 0; i < len(code); i++ {
		c, rest, top := code[i], code[i:], stack[len(stack)-1]
		switch {
		case top == singleQuoted && c == '\'', top == doubleQuoted && c == '"',
			top == unquoted && c == ')' && len(stack) > 1:
			stack = stack[:len(stack)-1]
		case top == singleQuoted:
		case c == '\\':
			if i++; i == len(code) {
				return inLiteral
			}
		case strings.HasPrefix(rest, "$("):
			i, stack = i+1, append(stack, unquoted)
		case top == doubleQuoted:
		case c == '\'', c == '"', c == '(':
			stack = append(stack, map[byte]quoting{'\'': singleQuoted, '"': doubleQuoted}[c])
		case c == '#' && (i == 0 || code[i-1] <= ' '):
			line, _, _ := strings.Cut(rest, "\n")
			i += len(line) - 1
		case strings.HasPrefix(rest, "<<<"):
			i += 2
		case strings.HasPrefix(rest, "<<"):
			word := strings.TrimLeft(rest[2:], "- ") + " "
			i, delimiters = i+1, append(delimiters, word[:strings.IndexAny(word, " \n;|&<>)")])
		case c == '\n' && delimiters != nil:
			length, state := skipHereDocuments(rest[1:], delimiters)
			if state != unquoted {
				return state
			}
			i, delimiters = i+length, nil
		}
	}
	return stack[len(stack)-1]
}

// skipHereDocuments returns the length of the here-documents at the start of code, and the state after them.
func skipHereDocuments(code string, delimiters []string) (length int, state quoting) {
	for line := range strings.Lines(code) {
		if length += len(line); strings.Trim(line, "\t\n") == strings.Trim(delimiters[0], `'"\`) {
			if delimiters = delimiters[1:]; len(delimiters) == 0 {
				return length, unquoted
			}
		}
	}
	if strings.ContainsAny(delimiters[0], `'"\`) {
		return length, inLiteral
	}
	return length, doubleQuoted
}

// commandsOf returns the words of the simple commands in a script. A wrapper such as sudo counts as a command too.
func commandsOf(script string) (all [][]string) {
	wrappers := strings.Fields("if then else elif do while until ! { time env sudo exec xargs nohup xvfb-run")
	for line := range strings.Lines(strings.ReplaceAll(script, "\\\n", " ")) {
		line, _, _ = strings.Cut(" "+line, " #")
		for command := range strings.FieldsFuncSeq(line,
			func(c rune) bool { return strings.ContainsRune(";|&(`)", c) }) {
			for words := strings.Fields(command); len(words) > 0; words = words[1:] {
				if strings.Contains(words[0], "=") || words[0][0] == '-' {
					continue
				}
				if all = append(all, words); !slices.Contains(wrappers, words[0]) {
					break
				}
			}
		}
	}
	return all
}
