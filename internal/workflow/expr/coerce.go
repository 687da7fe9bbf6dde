package expr

import (
	"cmp"
	"errors"
	"math"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
)

// Truthy reports whether a condition with this value holds. Only null, false, 0, NaN and "" do not.
func (v Value) Truthy() bool {
	switch v.kind {
	case Null:
		return false
	case Bool, Number:
		return v.number != 0 && !math.IsNaN(v.number)
	case String:
		return v.text != ""
	default:
		return true
	}
}

// Float converts v to a number. It returns NaN for an array, an object, or a string that is no number.
func (v Value) Float() float64 {
	switch v.kind {
	case String:
		return parseNumber(strings.TrimSpace(v.text))
	case Array, Object:
		return math.NaN()
	default:
		return v.number
	}
}

// String converts v to the text that replaces an expression in a string.
func (v Value) String() string {
	switch v.kind {
	case Bool:
		return strconv.FormatBool(v.number != 0)
	case Number:
		return formatNumber(v.number)
	case Array:
		return "Array"
	case Object:
		return "Object"
	default:
		return v.text
	}
}

func (v Value) isScalar() bool { return v.group == nil }

var decimalNumber = lazyregexp.New(`^[+-]?(\d+\.?\d*|\.\d+)([eE][+-]?\d+)?$`)

func parseNumber(text string) float64 {
	switch {
	case text == "":
		return 0
	case text == "Infinity", text == "+Infinity":
		return math.Inf(1)
	case text == "-Infinity":
		return math.Inf(-1)
	case decimalNumber.MatchString(text):
		if n, err := strconv.ParseFloat(text, 64); err == nil || errors.Is(err, strconv.ErrRange) {
			return n
		}
	case strings.HasPrefix(text, "0x"), strings.HasPrefix(text, "0o"):
		if n, err := strconv.ParseUint(text, 0, 32); err == nil && !strings.Contains(text, "_") {
			return float64(int32(n)) // GitHub reads these as 32 bits with a sign
		}
	}
	return math.NaN()
}

// formatNumber keeps 15 significant digits, as GitHub does.
func formatNumber(n float64) string {
	switch {
	case math.IsInf(n, 1):
		return "Infinity"
	case math.IsInf(n, -1):
		return "-Infinity"
	case n == 0:
		return "0"
	}
	return strconv.FormatFloat(n, 'G', 15, 64)
}

// foldRune returns the upper case of r. The dotless i and the long s stay distinct from the ASCII letters.
func foldRune(r rune) rune {
	if r == 'ı' || r == 'ſ' {
		return r
	}
	return unicode.ToUpper(r)
}

func compareFolded(a, b string) int {
	for a != "" && b != "" {
		ra, na := utf8.DecodeRuneInString(a)
		rb, nb := utf8.DecodeRuneInString(b)
		if order := cmp.Compare(foldRune(ra), foldRune(rb)); order != 0 {
			return order
		}
		a, b = a[na:], b[nb:]
	}
	return cmp.Compare(len(a), len(b))
}

// Equal is the operator ==. It ignores the case of strings, and compares values of different kinds as numbers. An array
// or object equals only itself.
func (v Value) Equal(other Value) bool {
	order, ok := compare(v, other)
	return ok && order == 0
}

// compare orders two values. ok is false if they are neither equal nor ordered.
func compare(a, b Value) (order int, ok bool) {
	switch {
	case !a.isScalar() || !b.isScalar():
		return 0, a.group == b.group
	case a.kind == String && b.kind == String:
		return compareFolded(a.text, b.text), true
	}
	x, y := a.Float(), b.Float()
	return cmp.Compare(x, y), !math.IsNaN(x) && !math.IsNaN(y)
}
