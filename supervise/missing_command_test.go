package supervise_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
)

func TestMissingCommandGetsAHint(t *testing.T) {
	for _, test := range []struct {
		inContainer bool
		want        string
	}{
		{false, "hint: this host has no command rare-tool in its PATH; install it there"},
		{true, `hint: this host has no command rare-tool in its PATH; add its package to the step's "dependencies"`},
	} {
		j := newJob(t, "echo 'sh: 1: cat: not found'; sh -c rare-tool || rare-tool")
		j.task.Install = test.inContainer
		expect(t, j.run(t.Context()), fsm.Failed, fsm.CauseFailure, 127, "")

		lines, err := joblog.Read(j.log(), 0, 0)
		hints := slices.DeleteFunc(lines, func(l joblog.Line) bool { return !strings.HasPrefix(l.Text, "hint:") })
		if err != nil || len(hints) != 1 || !strings.HasPrefix(hints[0].Text, test.want) {
			t.Errorf("the hints are %+v, %v; want only %q", hints, err, test.want)
		}
	}
}
