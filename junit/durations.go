package junit

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
)

// durationTotals sums the durations of tests under each name by which Split may look them up.
type durationTotals struct {
	groups map[uint32]time.Duration // files, suites, classes and modules
	tests  map[uint32]time.Duration
}

func (t *durationTotals) add(c *testCase) {
	if t.groups == nil {
		t.groups, t.tests = make(map[uint32]time.Duration), make(map[uint32]time.Duration)
	}
	file := c.file
	if _, relative, ok := strings.Cut(file, "/src/"); ok && strings.HasPrefix(file, "/") { // a workspace is named src
		file = relative
	}
	// The slice is sorted so that equal names count once.
	names := []string{dotted(file), dotted(c.outerSuite), dotted(c.Suite), moduleOf(c.Suite)}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if name != "" {
			t.groups[durationKey(name)] += c.Time
		}
	}
	t.tests[durationKey(dotted(c.Name))] += c.Time
}

// moduleOf returns "tests.test_api" for the class "tests.test_api.TestLogin", and "" if class has another form.
func moduleOf(class string) string {
	i := strings.LastIndexByte(class, '.')
	if i < 0 || i == len(class)-1 || !unicode.IsUpper(rune(class[i+1])) || strings.Contains(class, "/") {
		return ""
	}
	return class[:i]
}

// dotted joins the parts of a path or test ID with dots, because tools report the file a/b.py as the class a.b.
func dotted(name string) string {
	return strings.Join(strings.FieldsFunc(name, func(r rune) bool { return strings.ContainsRune(`./\:`, r) }), ".")
}

func durationKey(dottedName string) uint32 { return testresult.Hash("", dottedName) }

// Durations returns at most limit entries for Split. If not all fit, it prefers files and classes to single tests, and
// slow ones to fast ones.
func (r *Reports) Durations(limit int) (table fsm.DurationTable) {
	for _, totals := range []map[uint32]time.Duration{r.durations.groups, r.durations.tests} {
		keys := slices.SortedFunc(maps.Keys(totals), func(a, b uint32) int {
			return cmp.Or(cmp.Compare(totals[b], totals[a]), cmp.Compare(a, b))
		})
		for _, key := range keys[:min(len(keys), limit)] {
			table = table.Append(key, totals[key])
			limit--
		}
	}
	return table
}
