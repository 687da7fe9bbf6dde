//go:build conformance

package expr

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

// TestConformance runs GitHub's expression cases from the directory that `make conformance` names.
func TestConformance(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(os.Getenv("WORKFLOW_DATA"), "expressions", "*.json"))
	if err != nil || len(files) == 0 {
		t.Fatalf("DATA has no expressions/*.json: %v", err)
	}
	total, passed := 0, 0
	for _, file := range files {
		data, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		groups, err := ParseJSON(data)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for name, cases := range groups.Fields() {
			for _, c := range cases.Items() {
				total++
				if got, err := runCase(c); matchesCase(c, got, err) {
					passed++
				} else {
					t.Errorf("%s: %s: %.200s = %s, %v; want %s%s", filepath.Base(file), name, c.Get("expr"), got.Indented(), err,
						c.Get("result", "value").Indented(), c.Get("err", "kind"))
				}
			}
		}
	}
	t.Logf("%d of %d expression cases pass", passed, total)
}

func runCase(c Value) (Value, error) {
	var names Names
	for name := range c.Get("contexts").Fields() {
		names.Contexts = append(names.Contexts, name)
	}
	e, err := Parse(c.Get("expr").String(), &names)
	if err != nil {
		return Value{}, err
	}
	return Scope{Contexts: c.Get("contexts")}.Eval(e)
}

func matchesCase(c, got Value, err error) bool {
	if failure, ok := errors.AsType[*Error](err); ok {
		return string(failure.Phase) == c.Get("err", "kind").String()
	}
	want := c.Get("result", "value")
	if c.Get("result", "kind").String() == "Number" { // the files have NaN and Infinity as strings
		want = Num(want.Float())
	}
	return err == nil && c.Get("err").IsNull() && identical(got, want)
}

func identical(a, b Value) bool {
	if a.kind != b.kind || a.isScalar() {
		return a == b || a.kind == b.kind && math.IsNaN(a.number) && math.IsNaN(b.number)
	}
	return slices.Equal(a.group.keys, b.group.keys) && slices.EqualFunc(a.Items(), b.Items(), identical)
}
