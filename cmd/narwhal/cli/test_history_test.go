package cli

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func TestShowTestFailureSaysWhatIsUnknown(t *testing.T) {
	result := func(build fsm.BuildID, status string) *api.TestResult {
		return &api.TestResult{Job: fsm.JobID{Build: build}, Status: status, SHA: strings.Repeat("a", 40)}
	}
	for want, f := range map[string]api.TestFailure{
		"last pass build 4, aaaaaaaaaa":    {LastPass: result(4, "passed")},
		"did not fail build 4, aaaaaaaaaa": {LastPass: result(4, "not_failed")},
		"last pass none in these builds":   {},
		"2 commits in between":             {LastPass: result(4, "passed"), Untested: 2},
	} {
		f.First = *result(7, "failed")
		var out strings.Builder
		table := terminal.NewTable(terminal.Stream{Writer: &out})
		showTestFailure(table, f)
		if err := table.Flush(); err != nil {
			t.Fatal(err)
		}
		got := strings.Join(strings.Fields(out.String()), " ")
		if !strings.Contains(got, "first failure build 7") || !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
