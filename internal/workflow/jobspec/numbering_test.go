package jobspec

import (
	"fmt"
	"testing"
)

func TestCountersStayBoundedAndNeverFall(t *testing.T) {
	given := map[string]uint64{"ci.yml": 5000}
	for n := range 2 * maxCounters {
		given[fmt.Sprint(n, ".yml")] = uint64(n)
	}

	c := Counters{}.Max(Counters{Files: given})
	if len(c.Files) > maxCounters || c.Of(".github/workflows/ci.yml") != 5000 {
		t.Errorf("got %d counters, and %d for ci.yml", len(c.Files), c.Of("ci.yml"))
	}
	for file, number := range given {
		if c.Of(file) < number {
			t.Errorf("the number of %s fell from %d to %d", file, number, c.Of(file))
		}
	}
}

func TestInvalidFirstNumbers(t *testing.T) {
	for _, list := range []string{"0", "-1", "x", "ci=3", "a/ci.yml=3", "*.yml=3", "ci.yml=", "9007199254740993"} {
		if _, err := ParseFirstNumbers(list); err == nil {
			t.Errorf("%q is accepted", list)
		}
	}
}
