package fsm

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func TestOlderPushYieldsToOneThatHasLeftTheGroup(t *testing.T) {
	for name, tt := range map[string]struct {
		cancels     bool
		ref         string
		newer, want Status
	}{
		"passed":                     {true, "main", Passed, Canceled},
		"failed":                     {true, "main", Failed, Queued},
		"other branch":               {true, "next", Passed, Queued},
		"without cancel-in-progress": {false, "main", Passed, Queued},
	} {
		t.Run(name, func(t *testing.T) {
			test := workflowJob("ci/test")
			publish := workflowJob("ci/publish", afterJobs("ci/test"), inJobGroup("publish"), func(j *pipeline.Job) {
				j.Workflow.Groups[0].CancelInProgress = tt.cancels
			})

			env := newRollbackEnv(t, StateVersion)
			older := env.push("main", "a", test, publish)
			newer := env.push(tt.ref, "ab", test, publish)
			env.run(JobID{Build: newer.Build, Seq: 1}, Passed)
			env.run(newer, tt.newer)

			env.run(JobID{Build: older.Build, Seq: 1}, Passed)
			env.wantStatus(older, tt.want)
		})
	}
}
