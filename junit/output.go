package junit

import (
	"cmp"
	"slices"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testoutput"
	"github.com/codepr/narwhal/internal/job/testresult"
	"github.com/codepr/narwhal/internal/lib/display"
	"github.com/codepr/narwhal/joblog/mask"
)

// FromOutput summarizes the tests that a job has printed. It returns nil if there are none. secrets may be nil.
func FromOutput(tests testoutput.Results, secrets *mask.Set) *fsm.TestReport {
	if tests.PassCount+tests.SkipCount+len(tests.Failed)+len(tests.Flaky) == 0 {
		return nil
	}

	// A test that failed in one step has failed, even if it passed in another, which may use other options.
	list := outputList{secrets: secrets, seen: make(map[[2]string]bool)}
	failures := list.addNew(tests.Failed)
	flaky := list.addNew(tests.Flaky)
	passes := list.addNew(tests.Passed)

	r := fsm.TestReport{
		FromOutput: true, Passed: tests.PassCount, Failed: len(failures), Skipped: tests.SkipCount,
		Failures: failures[:min(len(failures), fsm.MaxFailures)], Flaky: flaky[:min(len(flaky), fsm.MaxFlaky)],
	}

	timed := slices.DeleteFunc(slices.Concat(failures, passes), func(c fsm.TestCase) bool { return c.Time == 0 })
	slices.SortStableFunc(timed, func(a, b fsm.TestCase) int { return cmp.Compare(b.Time, a.Time) })
	for i, c := range timed {
		r.Time += c.Time
		if i < fsm.MaxSlowest {
			c.Text = ""
			r.Slowest = append(r.Slowest, c)
		}
	}

	hashes := make(map[uint32]time.Duration)
	for _, c := range passes {
		hashes[testresult.Hash(c.Suite, c.Name)] = c.Time
	}
	for _, suite := range tests.Finished {
		hashes[testresult.SuiteHash(list.name(suite))] = 0
	}

	r = truncateReport(r)
	testresult.SetPasses(&r, hashes)
	return &r
}

// outputList prepares printed tests for a report.
type outputList struct {
	secrets *mask.Set
	seen    map[[2]string]bool
}

// addNew returns the tests that it has not returned before, masked and truncated.
func (l outputList) addNew(tests []fsm.TestCase) (added []fsm.TestCase) {
	for _, c := range tests {
		c.Suite = l.name(c.Suite)
		c.Name = cmp.Or(l.name(c.Name), testresult.Unnamed)
		c.Text = display.Truncate(maskSecrets(l.secrets, c.Text), fsm.MaxFailureText)

		if key := [2]string{c.Suite, c.Name}; !l.seen[key] {
			l.seen[key] = true
			added = append(added, c)
		}
	}
	return added
}

func (l outputList) name(text string) string {
	return display.Truncate(oneLine(maskSecrets(l.secrets, text)), maxName)
}
