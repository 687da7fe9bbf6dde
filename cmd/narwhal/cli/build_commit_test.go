package cli

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/cmd/narwhal/terminal"
	"github.com/codepr/narwhal/fsm"
)

func TestBuildSaysWhyItHasAnotherCommit(t *testing.T) {
	plan := api.Job{Name: "plan", Attempts: []api.Attempt{
		{Status: fsm.Canceled, Cause: fsm.CauseReplaced, Reason: "main has moved from a to c"},
		{Status: fsm.Canceled, Cause: fsm.CauseReplaced, Reason: "main has moved to c, but this build may deploy"},
		{Status: fsm.Passed},
	}}

	var out strings.Builder
	table := terminal.NewTable(terminal.Stream{Writer: &out})
	showBuild(table, api.Build{ID: 4, Jobs: []api.Job{plan}})
	if err := table.Flush(); err != nil {
		t.Fatal(err)
	}

	if got := out.String(); !strings.Contains(got, plan.Attempts[1].Reason) || strings.Contains(got, plan.Attempts[0].Reason) {
		t.Errorf("want only the last reason in:\n%s", got)
	}
}
