package junit

import (
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// Flaky compares two runs of the same job at the same commit. It returns the tests that either run marked as flaky,
// followed by those that failed in one run and passed in the other. Within each group a's tests come first, and no
// test is listed twice.
//
// A test that was skipped or not run in the other run is not flaky. Each report records a limited number of failures
// and passes, so some flaky tests may be missed.
func Flaky(a, b fsm.TestReport) []fsm.TestCase {
	var out []fsm.TestCase
	for _, c := range slices.Concat(a.Flaky, b.Flaky, failedOnlyIn(&a, &b), failedOnlyIn(&b, &a)) {
		if !containsTest(out, c) {
			out = append(out, c)
		}
	}
	return out
}

// failedOnlyIn returns the tests that failed in a and passed in b.
func failedOnlyIn(a, b *fsm.TestReport) (out []fsm.TestCase) {
	for i := range a.Failures {
		if passedIn(b, &a.Failures[i]) {
			out = append(out, a.Failures[i])
		}
	}
	return out
}

func containsTest(list []fsm.TestCase, c fsm.TestCase) bool {
	return slices.ContainsFunc(list, func(l fsm.TestCase) bool { return l.Suite == c.Suite && l.Name == c.Name })
}
