package plan

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/codepr/narwhal/internal/lib/lazyregexp"
	"github.com/codepr/narwhal/internal/workflow/expr"
)

// The functions here convert evaluated values. They accept a boolean or a number as text, because outputs and variables
// have no other type.

func isEmpty(v expr.Value) bool { return v.String() == "" }

func toBool(v expr.Value, fallback bool) (bool, error) {
	switch text := strings.ToLower(v.String()); text {
	case "":
		return fallback, nil
	case "true", "false":
		return text == "true", nil
	}
	return fallback, wrongType(v, "true or false")
}

func toNumber(v expr.Value, fallback float64) (float64, error) {
	switch n := v.Float(); {
	case isEmpty(v):
		return fallback, nil
	case v.Kind() == expr.Bool || math.IsNaN(n) || math.IsInf(n, 0):
		return fallback, wrongType(v, "a number")
	default:
		return n, nil
	}
}

func toText(v expr.Value) (string, error) {
	if v.Kind() == expr.Array || v.Kind() == expr.Object {
		return "", wrongType(v, "text")
	}
	return v.String(), nil
}

// toList returns the items of a list, nothing for null, and any other value as the only item.
func toList(v expr.Value) []expr.Value {
	if v.Kind() == expr.Array || v.IsNull() {
		return v.Items()
	}
	return []expr.Value{v}
}

func wrongType(v expr.Value, want string) error {
	if v.Kind() == expr.String {
		return fmt.Errorf("expected %s, but the value is the text %.60q", want, v.String())
	}
	return fmt.Errorf("expected %s, but the value is %s", want, v.Kind())
}

// checkKeys returns an error unless v is a mapping with only the given keys. The reader cannot check the result of an
// expression.
func checkKeys(v expr.Value, keys ...string) error {
	if v.Kind() != expr.Object {
		return wrongType(v, "a mapping")
	}
	for key := range v.Fields() {
		if !slices.Contains(keys, key) {
			return fmt.Errorf("unknown key %.60q; valid keys: %s", key, strings.Join(keys, ", "))
		}
	}
	return nil
}

// present returns the values that are not null.
func present(values ...expr.Value) []expr.Value { return slices.DeleteFunc(values, expr.Value.IsNull) }

var unsafeRun = lazyregexp.New(`[^A-Za-z0-9_.-]+`)

// identifier converts a name to narwhal's form for pipelines and environments. The result may be empty.
func identifier(name string) string {
	name = strings.TrimLeft(unsafeRun.ReplaceAllString(name, "-"), "_.-")
	return name[:min(len(name), 63)]
}
