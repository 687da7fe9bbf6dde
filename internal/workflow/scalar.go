package workflow

import (
	"math"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/codepr/narwhal/internal/workflow/expr"
)

// coreWords holds the plain scalars of YAML 1.2's core schema that are neither digits nor strings.
var coreWords = map[string]expr.Value{
	"": {}, "~": {}, "null": {}, "Null": {}, "NULL": {},
	"true": expr.Boolean(true), "True": expr.Boolean(true), "TRUE": expr.Boolean(true),
	"false": expr.Boolean(false), "False": expr.Boolean(false), "FALSE": expr.Boolean(false),
	".nan": expr.Num(math.NaN()), ".NaN": expr.Num(math.NaN()), ".NAN": expr.Num(math.NaN()),
}

var taggedKinds = map[string]expr.Kind{"!!null": expr.Null, "!!bool": expr.Bool, "!!int": expr.Number, "!!float": expr.Number}

const quotedStyles = yaml.SingleQuotedStyle | yaml.DoubleQuotedStyle | yaml.LiteralStyle | yaml.FoldedStyle

// scalar returns the value of a scalar in YAML 1.2's core schema. It ignores the tag that yaml.v3 has inferred, which
// follows YAML 1.1 for 0755, 1_000 and dates.
func (r *reader) scalar(y *yaml.Node) (v expr.Value, ok bool) {
	tagged := y.Style&yaml.TaggedStyle != 0
	if v = expr.Str(y.Value); tagged && y.ShortTag() == "!!str" {
		return v, true
	}
	if y.Style&quotedStyles == 0 {
		v = plainScalar(y.Value)
	}
	switch kind, known := taggedKinds[y.ShortTag()]; {
	case !tagged:
	case !known:
		r.errorf(position(y), "%.60q is read as a YAML tag; put the whole value in quotes", y.ShortTag())
		return v, false
	case kind != v.Kind():
		r.errorf(position(y), "%.60q is not valid with the tag %s; remove the tag", y.Value, y.ShortTag())
		return v, false
	}
	return v, true
}

func plainScalar(text string) expr.Value {
	if v, ok := coreWords[text]; ok {
		return v
	}
	sign, unsigned := 1, strings.TrimPrefix(text, "+")
	if text[0] == '-' {
		sign, unsigned = -1, text[1:]
	}
	if unsigned == ".inf" || unsigned == ".Inf" || unsigned == ".INF" {
		return expr.Num(math.Inf(sign))
	}
	// Expressions have the same numbers, and also the word Infinity.
	if n := expr.Str(text).Float(); !math.IsNaN(n) && unsigned != "Infinity" && strings.TrimSpace(text) == text {
		return expr.Num(n)
	}
	return expr.Str(text)
}
