package junit

import (
	"fmt"
	"slices"

	"github.com/codepr/narwhal/fsm"
)

// bounded brings the sum within what the replicated state can bear. What failed comes
// first.
func (r *Reports) finish(sum fsm.TestReport) fsm.TestReport {
	sum = truncateReport(sum)
	sum.Passes = r.passes(fsm.MaxReport - sum.Size())
	return sum
}

// bound bounds what the tests say, the first failures first.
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
				c.Text = truncate(c.Text, max(texts, len(ellipsis)))
				truncated++
			}
			texts -= len(c.Text)
		}
	}
	if truncated > 0 {
		r.Broken = append(slices.Clip(r.Broken), fmt.Sprintf("what %d of the tests say is cut short: a report keeps %d KiB of it", truncated, fsm.MaxReportTexts>>10))
	}
	return r
}

// named are the first tests, in a list of their own, as far as there is room for
// their names.
func takeWithin(tests []fsm.TestCase, budget *int) []fsm.TestCase {
	for i := range tests {
		size := tests[i].Size() - len(tests[i].Text)
		if *budget < size {
			*budget = 0 // for what is behind it
			return slices.Clone(tests[:i])
		}
		*budget -= size
	}
	return slices.Clone(tests)
}
