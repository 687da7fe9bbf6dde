package junit

import (
	"cmp"
	"maps"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
)

// Share is one job's part of a list of tests.
type Share struct {
	Tests []string // in the order of the input
	// Estimate is the expected duration of Tests. It is meaningless if no test has a recorded duration.
	Estimate time.Duration
}

// Split divides the names of tests, classes or files into total shares of similar duration. Each distinct name is in
// exactly one share, and the order of the names does not affect which. A name without a recorded duration counts as
// the median of the others. recorded is the number of names that have one.
//
// The jobs of one build call Split separately, possibly in different versions of narwhal during an upgrade. A change
// to its results would make them skip tests.
func Split(names []string, durations fsm.DurationTable, total int) (shares []Share, recorded int) {
	weights, recorded := weigh(names, durations)
	shares = make([]Share, total)
	shareOf := make(map[string]int, len(weights))
	for _, name := range slices.SortedFunc(maps.Keys(weights), func(a, b string) int {
		return cmp.Or(cmp.Compare(weights[b], weights[a]), cmp.Compare(a, b))
	}) {
		shortest := 0
		for i := range shares {
			if shares[i].Estimate < shares[shortest].Estimate {
				shortest = i
			}
		}
		shareOf[name] = shortest
		shares[shortest].Estimate += weights[name]
	}
	for _, name := range names {
		if i, first := shareOf[name]; first {
			shares[i].Tests = append(shares[i].Tests, name)
			delete(shareOf, name)
		}
	}
	return shares, recorded
}

// weigh returns a positive duration for each distinct name, and how many of them come from the table.
func weigh(names []string, table fsm.DurationTable) (weights map[string]time.Duration, recorded int) {
	durations := maps.Collect(table.All())
	weights = make(map[string]time.Duration, len(names))
	for _, name := range names {
		if d, ok := lookUp(durations, name); ok {
			weights[name] = max(d, time.Millisecond)
		}
	}
	median := time.Second
	if recorded = len(weights); recorded > 0 {
		median = slices.Sorted(maps.Values(weights))[(recorded-1)/2]
	}
	for _, name := range names {
		weights[name] = cmp.Or(weights[name], median)
	}
	return weights, recorded
}

// lookUp finds the duration of a name, with or without its file extension. If the whole name is not recorded, it tries
// ever shorter suffixes, so that src/test/java/acme/LoginTest.java finds the class acme.LoginTest.
func lookUp(durations map[uint32]time.Duration, name string) (time.Duration, bool) {
	whole, stem := dotted(name), dotted(withoutExtension(name))
	for whole != "" && len(durations) > 0 {
		for _, candidate := range []string{whole, stem} {
			if d, ok := durations[durationKey(candidate)]; ok && candidate != "" {
				return d, true
			}
		}
		_, whole, _ = strings.Cut(whole, ".")
		_, stem, _ = strings.Cut(stem, ".")
	}
	return 0, false
}

// withoutExtension removes a file extension. It keeps the last part of a name such as acme.LoginTest.
func withoutExtension(name string) string {
	ext := path.Ext(name)
	if strings.Trim(ext, ".abcdefghijklmnopqrstuvwxyz") != "" {
		return name
	}
	return strings.TrimSuffix(name, ext)
}
