package chaos

import (
	"context"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// TestCheckBuild checks that violations are counted, and that expected outcomes are not.
func TestCheckBuild(t *testing.T) {
	id := fsm.JobID{Build: 5, Seq: 1}
	lostNode := api.Attempt{N: 1, Node: "a", Status: fsm.Errored, Cause: fsm.CauseNodeLost}
	second := lostNode
	second.N = 2
	build := func(status fsm.Status, attempts ...api.Attempt) api.Build {
		cause := fsm.Cause("")
		if len(attempts) > 0 {
			cause = attempts[len(attempts)-1].Cause
		}
		return api.Build{ID: 5, Status: status,
			Jobs: []api.Job{{ID: id, Kind: fsm.KindRun, Status: status, Cause: cause, Attempts: attempts}}}
	}
	for _, tt := range []struct {
		name       string
		request    buildRequest
		build      api.Build
		executions ledger

		lost, duplicated, canceled, givenUp int
	}{
		{name: "quarantined", build: build(fsm.Errored, lostNode, second),
			executions: ledger{{"5.1", 1}: {runs: 1}, {"5.1", 2}: {runs: 1}}, givenUp: 1},
		{name: "given up after one loss", build: build(fsm.Errored, lostNode), givenUp: 1, lost: 1},
		{name: "exclusive job ran once", request: buildRequest{pipeline: exclusivePipeline}, build: build(fsm.Errored, lostNode),
			executions: ledger{{"5.1", 1}: {runs: 1}}, givenUp: 1},
		{name: "exclusive job ran twice", request: buildRequest{pipeline: exclusivePipeline},
			build:      build(fsm.Errored, lostNode, second),
			executions: ledger{{"5.1", 1}: {runs: 1}, {"5.1", 2}: {runs: 1}}, givenUp: 1, duplicated: 1},
		{name: "attempt ran twice", build: build(fsm.Errored, lostNode, second), executions: ledger{{"5.1", 1}: {runs: 2}},
			givenUp: 1, duplicated: 1},
		{name: "unexpected failure", build: build(fsm.Failed), lost: 1},
		{name: "still running", build: build(fsm.Running), lost: 1},
		{name: "passed without a passed attempt", build: build(fsm.Passed), lost: 1},
		{name: "canceled", request: buildRequest{canceled: true}, build: build(fsm.Canceled), canceled: 1},
		{name: "canceled without a request", build: build(fsm.Canceled), lost: 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := &Report{}
			tt.request.lifetime = between(100, 110)
			c := &checker{report: r, executions: tt.executions, faults: timeline{injected(exited, 101, 102, "a")},
				readLog: returning("", nil)}
			if err := c.checkBuild(t.Context(), &tt.request, tt.build); err != nil {
				t.Fatal(err)
			}
			if r.Lost != tt.lost || r.Duplicated != tt.duplicated || r.Canceled != tt.canceled ||
				r.GivenUp != tt.givenUp || r.BrokenLogs != 0 {
				t.Errorf("unexpected counts: %+v", r)
			}
		})
	}
}

func TestLogAndArtifactOfPassedAttempt(t *testing.T) {
	id := fsm.JobID{Build: 5, Seq: 1}
	log, artifact := expectedOutput(), expectedArtifact(id, 1)
	promptLoss, lateLoss := injected(diskLost, 103, 110, "a"), injected(diskLost, 105, 110, "a")
	const resumed = "narwhal was restarted on this node; resuming the job\n"
	kill := injected(exited, 101, 102, "a")
	replaceLine4 := func(text string) string { return strings.Replace(log, "line 4\n", text, 1) }
	type counts struct{ brokenLogs, incomplete, brokenArtifacts int }
	for _, tt := range []struct {
		name, log, artifact string
		fault               incident
		want                counts
	}{
		{"intact", log, artifact, promptLoss, counts{}},
		{"log truncated by a prompt disk loss", "line 0\n", artifact, promptLoss, counts{brokenLogs: 1}},
		{"log truncated by a late disk loss", "line 0\n", artifact, lateLoss, counts{brokenLogs: 1}},
		{"log with a gap", "line 1\n", artifact, promptLoss, counts{brokenLogs: 1}},
		{"resumed during the step", replaceLine4(resumed + "line 4\n"), artifact, kill, counts{}},
		{"line lost on resuming", replaceLine4(resumed), artifact, kill, counts{brokenLogs: 1}},
		{"line repeated on resuming", replaceLine4("line 4\n" + resumed + "line 4\n"), artifact, kill, counts{brokenLogs: 1}},
		{"other text between the lines", replaceLine4("text\nline 4\n"), artifact, kill, counts{brokenLogs: 1}},
		{"truncated artifact", log, artifact[:100], promptLoss, counts{brokenArtifacts: 1}},
		{"artifact of another attempt", log, expectedArtifact(id, 2), promptLoss, counts{brokenArtifacts: 1}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			ran, err := parseLedger("5.1 1 started 101000000000\n5.1 1 printed 102000000000\n")
			if err != nil {
				t.Fatal(err)
			}
			r := &Report{}
			c := &checker{
				report: r, executions: ran, faults: timeline{tt.fault}, readLog: returning(tt.log, nil),
				readArtifact: func(context.Context, fsm.JobID, int) (string, error) { return tt.artifact, nil },
			}
			job := api.Job{ID: id, Status: fsm.Passed, Attempts: []api.Attempt{{N: 1, Node: "a", Status: fsm.Passed}}}
			if err := c.checkJob(t.Context(), &buildRequest{pipeline: artifactPipeline}, job); err != nil {
				t.Fatal(err)
			}
			if got := (counts{r.BrokenLogs, r.Incomplete, r.BrokenArtifacts}); got != tt.want {
				t.Errorf("counts = %+v, want %+v; findings: %q", got, tt.want, r.Findings)
			}
		})
	}
}
