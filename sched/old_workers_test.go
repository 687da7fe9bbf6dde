package sched

import (
	"slices"
	"testing"
	"testing/synctest"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestOldWorkerGetsNoJobThatItWouldRunWrongly(t *testing.T) {
	withCheckout := func(c jobspec.Checkout) pipeline.Job {
		return pipeline.Job{Runtime: &jobspec.Spec{Checkouts: []jobspec.Checkout{c}}}
	}

	for name, tt := range map[string]struct {
		job   pipeline.Job
		merge fsm.Merge
		waits bool
	}{
		"own merge":          {pipeline.Job{Clone: pipeline.Clone{Merge: true}}, fsm.Merge{SHA: "m"}, false},
		"merge of the forge": {pipeline.Job{Clone: pipeline.Clone{Merge: true}}, fsm.Merge{SHA: "m", Published: true}, true},
		"own branch by name": {withCheckout(jobspec.Checkout{Ref: "main", OwnRef: true}), fsm.Merge{}, true},
		"another branch":     {withCheckout(jobspec.Checkout{Ref: "pages"}), fsm.Merge{}, false}, // it runs the action
		"skipped action":     {pipeline.Job{Runtime: &jobspec.Spec{SkippedActions: []string{"a/b"}}}, fsm.Merge{}, true},
		"user runner":        {pipeline.Job{Runtime: &jobspec.Spec{AsRunner: true}}, fsm.Merge{}, true},
		"head beside it":     {pipeline.Job{}, fsm.Merge{SHA: "m", Published: true}, false},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(t *testing.T, f *fixture) {
				token := f.addWorkerToken()
				old := workerHello(token, "old")
				old.StateVersion = stateversion.Outcomes
				f.dial(old)
				synctest.Wait()

				planHello := hello("planner", 1)
				planHello.Node.PlanOnly = true
				planner := f.dial(planHello)
				if err := f.log.push(t.Context(), fsm.Commit{Repo: "acme/api", SHA: "1", PullRequest: 1}); err != nil {
					t.Fatal(err)
				}
				plan := planner.waitAssignments(1)[0]
				if !plan.Work.Workflow.OldWorkers {
					t.Error("the plan job does not know of the old worker")
				}

				tt.job.Name = "test"
				outcome := fsm.Outcome{Status: fsm.Passed, Merge: tt.merge, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{tt.job}}}
				planner.report(finishReport(plan.Ref, outcome))
				synctest.Wait()

				reasons, err := f.d.Why(f.job("1.1").ID)
				outdated := err == nil && slices.ContainsFunc(reasons[0], func(r fsm.Reason) bool { return r.Code == fsm.ReasonOutdated })
				if queued := f.job("1.1").Status == fsm.Queued; queued != tt.waits || outdated != tt.waits {
					t.Fatalf("the job is %s with the reasons %+v, error %v", f.job("1.1").Status, reasons, err)
				}

				if tt.waits {
					current := workerHello(token, "current")
					current.StateVersion = fsm.StateVersion
					f.dial(current).waitAssignments(1)
				}
			})
		})
	}
}
