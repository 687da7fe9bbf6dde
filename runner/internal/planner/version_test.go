package planner

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestJobsBurstOnlyAfterARollingUpgrade(t *testing.T) {
	for version, want := range map[uint]bool{0: false, 9: false, 10: true} {
		p := pipeline.Pipeline{Jobs: []pipeline.Job{{CPUBurst: true}}}
		if p = downgradePlan(&link.Work{StateVersion: version}, &p); p.Jobs[0].CPUBurst != want {
			t.Errorf("state version %d: CPUBurst = %t, want %t", version, !want, want)
		}
	}
}

func TestPlanSupportDuringARollingUpgrade(t *testing.T) {
	plain := pipeline.Job{Name: "a", Steps: []pipeline.Step{{Command: []string{"true"}}}}
	deploys := pipeline.Job{Name: "a", Environment: "production"}
	asUser := pipeline.Job{Name: "a", Steps: []pipeline.Step{{}, {Container: &pipeline.Container{User: "1"}}}}
	for _, c := range []struct {
		job  pipeline.Job
		work link.Work
		ok   bool
	}{
		{plain, link.Work{}, true},
		{deploys, link.Work{}, false},
		{deploys, link.Work{Environments: true}, true},
		{asUser, link.Work{Environments: true}, false},
		{asUser, link.Work{Environments: true, StateVersion: 8}, false},
		{asUser, link.Work{Environments: true, StateVersion: 9}, true},
	} {
		p := pipeline.Pipeline{Jobs: []pipeline.Job{c.job}, Warnings: pipeline.Errors{{Message: "optional"}}}
		p.Schedules = []pipeline.Schedule{{OnDefault: true}}
		err := checkPlanSupport(&c.work, &p)
		if (err == nil) != c.ok || err != nil && !strings.Contains(err.Error(), "upgrade all nodes") {
			t.Errorf("job %+v, work %+v: error %v", c.job, c.work, err)
		}
	}
}
