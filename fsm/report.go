package fsm

import "time"

// TestReport summarizes an attempt's JUnit reports, or the tests in its output.
type TestReport struct {
	Passed  int           `json:"passed"`
	Failed  int           `json:"failed"` // failures and errors
	Skipped int           `json:"skipped"`
	Time    time.Duration `json:"time"`
	// Failures lists up to MaxFailures failed tests.
	Failures []TestCase `json:"failures,omitempty"`
	// Slowest lists up to MaxSlowest of the slowest tests.
	Slowest []TestCase `json:"slowest,omitempty"`
	// Flaky lists up to MaxFlaky tests that failed and then passed in the same attempt.
	Flaky []TestCase `json:"flaky,omitempty"`
	// Passes identifies the tests that passed and never failed. It holds the lowest MaxPasses four-byte hashes of
	// their names, in ascending order. Package junit uses them to compare runs; they are not for display.
	Passes []byte `json:"-" cbor:"passes,omitempty"`
	// PassTimes has the duration of each test of Passes, as one byte on a logarithmic scale. It may be empty.
	PassTimes []byte `json:"-" cbor:"pass_times,omitempty" since:"11" optional:"true"`
	// Broken explains what is missing from the report: files that could not be read, and details that were omitted.
	Broken []string `json:"broken,omitempty"`
	// FromOutput is true if the tests were read from the log, which may not list those that passed. Passes then also
	// identifies the suites that ran to their end.
	FromOutput bool `json:"from_output,omitempty" since:"12" optional:"true"`
}

// CountsOnly returns a report with only the totals of r. reason is recorded in Broken.
func (r *TestReport) CountsOnly(reason string) *TestReport {
	return &TestReport{
		Passed: r.Passed, Failed: r.Failed, Skipped: r.Skipped, Time: r.Time, Broken: []string{reason},
		FromOutput: r.FromOutput,
	}
}

// TestCase is one test in a report.
type TestCase struct {
	Suite string        `json:"suite,omitempty"`
	Name  string        `json:"name"`
	Time  time.Duration `json:"time"`
	Text  string        `json:"text,omitempty"` // failure message, at most MaxFailureText bytes
}

// Limits on a TestReport. Reports are replicated, and every voter keeps all stored builds in memory.
const (
	MaxFailures    = 50
	MaxSlowest     = 10
	MaxFlaky       = 20
	MaxPasses      = 4096
	MaxFailureText = 2 << 10

	MaxReportTexts = 16 << 10 // total bytes of failure messages
	MaxReportNames = 12 << 10 // bytes of Size, excluding failure messages
	MaxReport      = 32 << 10 // bytes of Size
	// MaxBuildReports limits the total Size of the reports of all attempts in a build. Further reports keep only
	// their totals.
	MaxBuildReports = 128 << 10
)

// testCaseOverhead is the size of a TestCase in bytes, excluding its strings.
const testCaseOverhead = 48

// Size returns the approximate size of the test case in the state, in bytes.
func (c *TestCase) Size() int { return testCaseOverhead + len(c.Suite) + len(c.Name) + len(c.Text) }

// Size returns the approximate size of the report in the state, in bytes.
func (r *TestReport) Size() int {
	n := sizeOf(r.Failures) + sizeOf(r.Slowest) + sizeOf(r.Flaky) + len(r.Passes) + len(r.PassTimes)
	for _, text := range r.Broken {
		n += len(text)
	}
	return n
}

func sizeOf(tests []TestCase) int {
	n := 0
	for i := range tests {
		n += tests[i].Size()
	}
	return n
}
