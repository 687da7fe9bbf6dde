package pipeline

import (
	"fmt"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// segment is either literal text or a ${…} reference.
type segment struct {
	text string // for a reference, the text between ${ and }
	ref  bool
}

// isExpression reports whether the segment is a ${{ … }}. Its text then has the inner pair of braces.
func (s segment) isExpression() bool { return s.ref && strings.HasPrefix(s.text, "{") }

// hasExpression reports whether a value has a ${{ that is not escaped.
func hasExpression(s string) bool {
	if !strings.Contains(s, "${{") {
		return false
	}
	all, _ := splitRefs(s)
	return slices.ContainsFunc(all, segment.isExpression)
}

// splitRefs splits a value into segments. ${X} is a reference, $${ is a literal ${, and any other $ is literal.
func splitRefs(s string) ([]segment, error) {
	var all []segment
	var plain strings.Builder
	flush := func() {
		if plain.Len() > 0 {
			all = append(all, segment{text: plain.String()})
			plain.Reset()
		}
	}
	for {
		i := strings.IndexByte(s, '$')
		if i < 0 {
			plain.WriteString(s)
			flush()
			return all, nil
		}
		plain.WriteString(s[:i])
		s = s[i:]
		switch {
		case strings.HasPrefix(s, "$${"):
			plain.WriteString("${")
			s = s[len("$${"):]
		case strings.HasPrefix(s, "${"):
			end := strings.IndexByte(s, '}')
			if length := expr.Length(s); length > 0 {
				end = length - 1
			}
			if end < 0 {
				return nil, fmt.Errorf("%s has no closing }; write $${ for a literal ${", quote(s))
			}
			flush()
			all = append(all, segment{s[len("${"):end], true})
			s = s[end+1:]
		default:
			plain.WriteByte('$')
			s = s[1:]
		}
	}
}

// hasRefs reports whether s contains a reference or an escaped one.
func hasRefs(s string) bool { return strings.Contains(s, "${") }

// variableOf returns the environment variable that holds an input or a matrix value in every step. For example, the
// input level is INPUT_LEVEL and the matrix key go-version is MATRIX_GO_VERSION.
func variableOf(prefix, name string) string {
	return prefix + strings.NewReplacer("-", "_", ".", "_", "/", "_").Replace(strings.ToUpper(name))
}

const (
	matrixPrefix = "MATRIX_"
	inputPrefix  = "INPUT_"
)

// shellRefs rewrites ${inputs.x}, ${matrix.x} and ${needs.JOB.outputs.x} in a command as references to their
// environment variables. Pasting the values into the script would allow shell injection with an input such as
// "; rm -r /". $${ becomes ${, and everything else is left to the shell.
//
// variable returns the name of a reference's variable, or an error if the reference is invalid.
func shellRefs(s string, variable func(ref string) (string, error)) (string, error) {
	var b strings.Builder
	for {
		i := strings.IndexByte(s, '$')
		if i < 0 {
			b.WriteString(s)
			return b.String(), nil
		}
		b.WriteString(s[:i])
		s = s[i:]
		if strings.HasPrefix(s, "$${") {
			b.WriteString("${")
			s = s[len("$${"):]
			continue
		}
		ref, rest, ok := cutParamRef(s)
		if !ok {
			b.WriteByte('$')
			s = s[1:]
			continue
		}
		name, err := variable(ref)
		if err != nil {
			return "", err
		}
		b.WriteString("${" + name + "}")
		s = rest
	}
}

// isParamRef reports whether the text after ${ refers to a matrix value, an input or an output.
func isParamRef(ref string) bool {
	return strings.HasPrefix(ref, "matrix.") || strings.HasPrefix(ref, "inputs.") || strings.HasPrefix(ref, needsPrefix)
}

// cutParamRef removes a leading ${matrix.x}, ${inputs.x} or ${needs.JOB.outputs.x} from s.
func cutParamRef(s string) (ref, rest string, ok bool) {
	if !strings.HasPrefix(s, "${") || !isParamRef(s[len("${"):]) {
		return "", s, false
	}
	end := strings.IndexByte(s, '}')
	if end < 0 {
		return "", s, false
	}
	ref = s[len("${"):end]
	if strings.HasPrefix(ref, needsPrefix) && !strings.Contains(ref, ".output") { // probably meant for another program
		return "", s, false
	}
	return ref, s[end+1:], true
}

// findExpression finds the first use of another CI system's syntax, such as ${{ matrix.go }} or ${ matrix.go }. It
// returns that text and a suggested replacement.
func findExpression(s string) (found, replacement string) {
	for i := strings.Index(s, "${"); i >= 0; i = strings.Index(s, "${") {
		escaped := i > 0 && s[i-1] == '$'
		s = s[i:]
		inner := strings.TrimLeft(s[len("${"):], "{")
		double := len(inner) < len(s)-len("${")
		name := strings.TrimLeft(inner, " \t")
		isParam := isParamRef(name)
		if escaped || !double && (!isParam || len(name) == len(inner)) {
			s = s[len("${"):]
			continue
		}
		name, _, _ = strings.Cut(name, "}")
		found, _, _ = strings.Cut(s, "\n")
		if end := strings.IndexByte(found, '}'); end >= 0 {
			closed := end + 1 + len(found[end+1:]) - len(strings.TrimLeft(found[end+1:], "}"))
			found = found[:closed]
		}
		if name = strings.TrimSpace(name); isParam && !strings.ContainsAny(name, " \t\n") {
			return found, "${" + short(name) + "}"
		}
		return found, "${matrix.x}, ${inputs.x} or a variable such as $NARWHAL_COMMIT"
	}
	return "", ""
}
