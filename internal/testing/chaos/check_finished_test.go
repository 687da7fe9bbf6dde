package chaos

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestPipelinesAreValid(t *testing.T) {
	for i, text := range pipelines {
		for _, config := range []Config{{Dir: "/chaos"}, {Services: &Services{}}} {
			if _, err := pipeline.Read("narwhal.yml", []byte(config.pipelineFile(text)), pipeline.Options{}); err != nil {
				t.Errorf("pipeline %d: %v", i, err)
			}
		}
	}
}

func TestOnlyAnAnnouncedLogLossIsAccepted(t *testing.T) {
	missing, wipe := errors.New("the log lacks 63 bytes"), injected(diskLost, 103, 110, "a")
	for _, tt := range []struct {
		name     string
		oneCopy  bool
		log      string
		err      error
		fault    incident
		accepted bool
	}{
		{"announced", true, "line 0\n", missing, wipe, true},
		{"not announced", false, "line 0\n", missing, wipe, false},
		{"read without an error", true, "line 0\n", nil, wipe, false},
		{"not a prefix", true, "line 1\n", missing, wipe, false},
		{"only a power loss", true, "line 0\n", missing, injected(powerLost, 103, 110, "a"), false},
		{"another node's disk", true, "line 0\n", missing, injected(diskLost, 103, 110, "b"), false},
	} {
		r := &Report{}
		c := &checker{report: r, faults: timeline{tt.fault}, readLog: returning(tt.log, tt.err)}
		c.checkLog(t.Context(), fsm.JobID{Build: 5, Seq: 1}, api.Attempt{N: 1, Node: "a", LogOneCopy: tt.oneCopy}, hasOutput)
		if r.Passed() != tt.accepted || (r.AnnouncedLogLosses == 1) != tt.accepted {
			t.Errorf("%s: %d announced losses, findings %q; want it accepted: %t", tt.name, r.AnnouncedLogLosses, r.Findings, tt.accepted)
		}
	}
}

// TestFeatureChecks gives the checker a right and a wrong result of each feature.
func TestFeatureChecks(t *testing.T) {
	source, failed, id := fsm.JobID{Build: 3, Seq: 1}, fsm.JobID{Build: 4, Seq: 1}, fsm.JobID{Build: 5, Seq: 1}
	passed := api.Attempt{N: 1, Status: fsm.Passed}
	restored := api.Attempt{N: 1, Status: fsm.Passed, Steps: []fsm.StepResult{{Restored: true}}}
	asks := api.Attempt{N: 1, Status: fsm.Failed, ExitCode: retryCode}
	builds := map[fsm.BuildID]api.Build{
		3: {Jobs: []api.Job{{ID: source, Attempts: []api.Attempt{{N: 1, Status: fsm.Errored}, {N: 2, Status: fsm.Passed}}}}},
		4: {Jobs: []api.Job{{ID: failed, Attempts: []api.Attempt{asks}}}},
	}
	var (
		reuse    = buildRequest{pipeline: reusePipeline}
		push     = buildRequest{pipeline: pushPipeline, key: "a"}
		first    = buildRequest{pipeline: checkpointPipeline}
		retry    = buildRequest{pipeline: checkpointPipeline, retryOf: &failed}
		rejected = buildRequest{pipeline: checkpointPipeline, rejected: errors.New("no checkpoint"), rejectedAt: time.Unix(110, 0)}
		output   = expectedOutput()
	)
	const reusedLog = "reused the result of job 3.1\n"
	for _, tt := range []struct {
		name          string
		request       buildRequest
		attempt       api.Attempt
		reusedFrom    *fsm.JobID
		runs          int
		log, artifact string
		faults        timeline
		counts        string // the feature that the case exercises, if it is no violation
		violation     bool
	}{
		{name: "reused", request: reuse, attempt: passed, reusedFrom: &source, log: reusedLog,
			artifact: expectedArtifact(source, 2), counts: "reuse"},
		{name: "reused the artifact of a lost attempt", request: reuse, attempt: passed, reusedFrom: &source, log: reusedLog,
			artifact: expectedArtifact(source, 1), violation: true},
		{name: "reused a failure", request: reuse, attempt: passed, reusedFrom: &failed, log: reusedLog,
			artifact: expectedArtifact(failed, 1), violation: true},
		{name: "reused and ran", request: reuse, attempt: passed, reusedFrom: &source, runs: 1, log: reusedLog,
			artifact: expectedArtifact(source, 2), violation: true},
		{name: "reused without a log", request: reuse, attempt: passed, reusedFrom: &source,
			artifact: expectedArtifact(source, 2), violation: true},

		{name: "pushed", request: push, attempt: passed, runs: 1, log: output, artifact: pushedContent(&push), counts: "pushes"},
		{name: "ran another push", request: push, attempt: passed, runs: 1, log: output,
			artifact: pushedContent(&buildRequest{key: "b"}), violation: true},

		{name: "asks for a retry", request: first, attempt: asks, runs: 1, log: output},
		{name: "failed without the end of its log", request: first, attempt: asks, runs: 1, log: "line 0\n", violation: true},
		{name: "failed at the restored file", request: first, attempt: api.Attempt{N: 1, Status: fsm.Failed, ExitCode: 1},
			violation: true},
		{name: "passed without a retry", request: first, attempt: passed, runs: 1, log: output, violation: true},
		{name: "retried", request: retry, attempt: restored, runs: 1, log: output, artifact: expectedArtifact(failed, 1),
			counts: "checkpoints"},
		{name: "restored another job's checkpoint", request: retry, attempt: restored, runs: 1, log: output,
			artifact: expectedArtifact(source, 1), violation: true},
		{name: "retry ran every step", request: retry, attempt: asks, runs: 1, log: output, violation: true},
		{name: "no checkpoint", request: rejected, attempt: asks, runs: 1, log: output, violation: true},
		{name: "no checkpoint on a full disk", request: rejected, attempt: asks, runs: 1, log: output,
			faults: timeline{injected(diskFull, 101, 102, "a")}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			r := &Report{}
			c := &checker{
				report: r, builds: builds, faults: tt.faults, executions: ledger{{"5.1", 1}: {runs: tt.runs}},
				readLog:      returning(tt.log, nil),
				readArtifact: func(context.Context, fsm.JobID, int) (string, error) { return tt.artifact, nil },
			}
			tt.request.lifetime = between(100, 110)
			status := tt.attempt.Status
			job := api.Job{ID: id, Kind: fsm.KindRun, Status: status, ReusedFrom: tt.reusedFrom, Attempts: []api.Attempt{tt.attempt}}
			if err := c.checkBuild(t.Context(), &tt.request, api.Build{ID: 5, Status: status, Jobs: []api.Job{job}}); err != nil {
				t.Fatal(err)
			}
			if r.Passed() == tt.violation {
				t.Errorf("want a violation: %t; findings: %q", tt.violation, r.Findings)
			}
			want := slices.DeleteFunc(new(Report).NotExercised(), func(name string) bool { return name == tt.counts })
			if got := r.NotExercised(); !tt.violation && !slices.Equal(got, want) {
				t.Errorf("not exercised: %q, want %q", got, want)
			}
		})
	}
}
