package cli

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

// buildAwaitingApproval returns a build with one held job, and one running job with two steps that await approval.
func buildAwaitingApproval(attempts int) api.Build {
	b := api.Build{ID: 4, Status: fsm.Running, Jobs: []api.Job{
		{ID: fsm.JobID{Build: 4, Seq: 1}, Name: "ship", Kind: fsm.KindRun, Status: fsm.Held},
		{
			ID: fsm.JobID{Build: 4, Seq: 2}, Name: "test", Kind: fsm.KindRun, Status: fsm.Running,
			Waiting: []string{"deploy", "it's on"},
		},
	}}
	for n := range attempts {
		b.Jobs[1].Attempts = append(b.Jobs[1].Attempts, api.Attempt{N: n + 1, Status: fsm.Running})
	}
	return b
}

var wantHints = []string{
	`job 4.1 (ship) is awaiting approval: narwhal approve 4.1`,
	`step deploy of job 4.2 (test) is awaiting approval: narwhal approve 4.2 --step deploy`,
	`step it's on of job 4.2 (test) is awaiting approval: narwhal approve 4.2 --step 'it'\''s on'`,
}

func TestShowBuildListsPendingApprovals(t *testing.T) {
	var out bytes.Buffer
	table := terminal.NewTable(terminal.Stream{Writer: &out})
	showBuild(table, buildAwaitingApproval(1))
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}
	for _, want := range append(wantHints, "running, steps deploy, it's on are awaiting approval") {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output lacks %q:\n%s", want, out.String())
		}
	}
}

func TestApprovalHintsPrintOncePerAttempt(t *testing.T) {
	var printed []string
	a := approvalReporter{infof: func(format string, args ...any) {
		printed = append(printed, fmt.Sprintf(format, args...))
	}}
	for _, attempts := range []int{1, 1, 2} {
		a.report(buildAwaitingApproval(attempts))
	}
	want := append(append([]string{}, wantHints...), wantHints[1:]...)
	if got := strings.Join(printed, "\n"); got != strings.Join(want, "\n") {
		t.Errorf("printed:\n%s", got)
	}
}
