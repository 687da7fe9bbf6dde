package junit

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/testresult"
	"github.com/codepr/narwhal/internal/lib/display"
)

// finish truncates sum to the size limits of the replicated state, and fills the remaining space with the tests
// that passed and never failed.
func (r *Reports) finish(sum fsm.TestReport) fsm.TestReport {
	sum.Failures = r.index.stored(r.failures)
	sum.Flaky = r.index.stored(r.reruns.flakyTests())
	sum.Slowest = r.index.stored(r.slowest)

	sum = truncateReport(sum)
	testresult.SetPasses(&sum, r.index.passes())
	return sum
}

// truncateReport limits the total size of test names and failure texts. Earlier failures take priority.
func truncateReport(r fsm.TestReport) fsm.TestReport {
	names := fsm.MaxReportNames
	r.Failures = takeWithin(r.Failures, &names)
	r.Flaky = takeWithin(r.Flaky, &names)
	r.Slowest = takeWithin(r.Slowest, &names)
	for i, text := range r.Broken {
		if names -= len(text); names < 0 {
			r.Broken = append(slices.Clone(r.Broken[:i]), "and more")
			break
		}
	}
	texts, truncated := fsm.MaxReportTexts, 0
	for _, list := range [][]fsm.TestCase{r.Failures, r.Flaky} {
		for i := range list {
			c := &list[i]
			if len(c.Text) > texts {
				c.Text = display.Truncate(c.Text, max(texts, len(display.Ellipsis)))
				truncated++
			}
			texts -= len(c.Text)
		}
	}
	if truncated > 0 {
		r.Broken = append(slices.Clip(r.Broken), fmt.Sprintf(
			"the output of %d tests was truncated; a report keeps %d KiB of output", truncated, fsm.MaxReportTexts>>10))
	}
	return r
}

// takeWithin returns a copy of the longest prefix of tests whose names fit in budget, and reduces budget
// accordingly.
func takeWithin(tests []fsm.TestCase, budget *int) []fsm.TestCase {
	for i := range tests {
		size := tests[i].Size() - len(tests[i].Text)
		if *budget < size {
			*budget = 0 // leave nothing for later lists
			return slices.Clone(tests[:i])
		}
		*budget -= size
	}
	return slices.Clone(tests)
}
