package supervise_test

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/coverage"
	"github.com/codepr/narwhal/internal/job/reportfinder"
	"github.com/codepr/narwhal/supervise"
)

const writeTwoReports = `echo '<testsuite/>' >tests.xml; printf 'SF:a.js\nDA:1,1\n' >lcov.info`

func TestDetectedReports(t *testing.T) {
	for name, c := range map[string]struct {
		command  string
		off      bool
		declared *supervise.Artifacts
		status   fsm.Status
		want     []string
	}{
		"failed job": {command: "false", status: fsm.Failed, want: []string{coverage.ArchiveFile, reportfinder.TestsFile}},
		"off":        {command: "true", off: true, status: fsm.Passed},
		"too large":  {command: "truncate -s 1G tests.xml", status: fsm.Passed, want: []string{coverage.ArchiveFile}},
		"declared": {
			command: "true", declared: &supervise.Artifacts{Coverage: []string{"other.info"}},
			status: fsm.Passed, want: []string{reportfinder.TestsFile},
		},
	} {
		t.Run(name, func(t *testing.T) {
			j, _ := newArchiveJob(t, writeTwoReports, c.command)
			j.task.DetectReports = !c.off
			j.task.Artifacts = c.declared

			if o := j.run(t.Context()); o.Status != c.status || !slices.Equal(j.outFiles(), c.want) {
				t.Errorf("%s with %v, want %s with %v", o.Status, j.outFiles(), c.status, c.want)
			}
		})
	}
}

func TestRestoredReportIsNotDetected(t *testing.T) {
	j := newWorkflowJob(t, `
steps:
  - run: echo '<testsuite name="a"/>' >before.xml
  - uses: actions/cache/restore@v4
  - run: echo '<testsuite name="b"/>' >after.xml`)
	j.task.DetectReports = true
	j.task.Workflow.Node = []string{"/bin/sh"}
	j.addAction("actions/cache/restore@v4",
		"restore/action.yml", "runs: {using: node20, main: main.sh}", "restore/main.sh", writeTwoReports)
	if err := os.MkdirAll(filepath.Join(j.dir, supervise.OutDir), 0o755); err != nil {
		t.Fatal(err)
	}

	if o := j.run(t.Context()); o.Status != fsm.Passed {
		t.Fatalf("%s: %s", o.Status, o.Message)
	}
	if got := j.archivePaths(reportfinder.TestsFile); !slices.Equal(got, []string{"before.xml", "after.xml"}) {
		t.Errorf("saved %v", got)
	}
}
