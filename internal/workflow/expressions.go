package workflow

import (
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// maxTemplate is GitHub's limit for the characters of a string that has an expression.
const maxTemplate = 21000

// quotedLiteral matches an expression that is only a string. It is valid wherever a string is.
var quotedLiteral = lazyregexp.New(`^\$\{\{\s*'((?:[^']|'')*)'\s*\}\}$`)

func hasExpression(text string) bool { return expr.HasExpression(expr.Str(text)) }

// template checks a scalar that has an expression, and returns its text.
func (r *reader) template(y *yaml.Node, at place) (text string, ok bool) {
	if at.names == nil {
		if m := quotedLiteral.FindStringSubmatch(y.Value); m != nil {
			return strings.ReplaceAll(m[1], "''", "'"), true
		}
		r.errorf(position(y), "%s: an expression is not allowed here; write the value itself", at.key)
		return y.Value, false
	}
	t, err := expr.ParseTemplate(y.Value, at.names)
	if err == nil && t.IsMixed() && utf8.RuneCountInString(y.Value) > maxTemplate {
		r.errorf(position(y), `%s: a string with expressions has at most %d characters; move the expressions to "env"`,
			at.key, maxTemplate)
		return y.Value, false
	}
	r.expressionError(y, err, at)
	return y.Value, err == nil
}

func (r *reader) condition(y *yaml.Node, text string, at place) {
	names := *at.names
	if inStep := names.HashFiles; inStep && r.forgejo {
		names.Contexts = append(slices.Clone(names.Contexts), "secrets")
	}
	t, err := expr.ParseCondition(text, &names)
	if r.expressionError(y, err, at); err == nil && t.IsMixed() {
		r.warnf(position(y), "%s: the condition is always true, because it has text or a line break outside ${{ }}; "+
			"remove each ${{ and }}", at.key)
	}
}

func (r *reader) expressionError(y *yaml.Node, err error, at place) {
	if failure, ok := errors.AsType[*expr.Error](err); ok {
		r.errorf(r.positionIn(y, failure.Offset), "%s: %s", at.key, failure.Message)
	}
}

// positionIn returns the position of a byte of a scalar. If YAML has folded or unescaped the text before it, the result
// is the start of the scalar.
func (r *reader) positionIn(y *yaml.Node, offset int) Pos {
	before, line := y.Value[:min(offset, len(y.Value))], y.Line
	if y.Style&yaml.LiteralStyle != 0 {
		line += 1 + strings.Count(before, "\n")
		before = before[strings.LastIndexByte(before, '\n')+1:]
	}
	if line > len(r.lines) || before == "" {
		return position(y)
	}
	source := r.lines[line-1]
	start := strings.Index(source, y.Value[min(offset, len(y.Value))-len(before):min(offset+1, len(y.Value))])
	if start < 0 {
		return position(y)
	}
	return Pos{line, utf8.RuneCountInString(source[:start+len(before)]) + 1}
}
