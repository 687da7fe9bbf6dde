package sched

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestOlderJobOfEitherKindGetsTheGroup(t *testing.T) {
	own := pipeline.Job{Name: "a", Concurrency: &pipeline.Concurrency{Group: "g", Limit: 1}}
	workflow := pipeline.Job{Name: "w/a", Workflow: &jobspec.Spec{
		File: "w.yml", Key: "a", RunsIf: jobspec.Succeeded, Groups: []jobspec.Group{{Name: "g", Holder: "w/a"}},
	}}
	fleet := Fleet{"n1": {Connected: true, StateVersion: fsm.StateVersion}}

	for _, jobs := range [][]pipeline.Job{{own, workflow}, {workflow, own}} {
		d := newDynamicBuild(t, "", nil)
		ref, _ := d.assign()
		planned := fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}}
		d.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: planned}})

		placed, _ := Plan(d.s, fleet, time.Time{})
		why := Why(d.s, fleet, time.Time{}, d.job(jobs[1].Name))[0][0]
		if len(placed) != 1 || placed[0].Job.Seq != 1 || !strings.Contains(why.Message, "behind 1.1") {
			t.Errorf("with %s first, got %v and the reason %v", jobs[0].Name, placed, why)
		}
	}
}
