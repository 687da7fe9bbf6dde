package runner

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestNodeStartsOnlyJobsThatItAllows(t *testing.T) {
	n := newTestNode(t)
	n.adjust = func(c *Config) { c.Node.Allow = pipeline.Allowlist{"docker"} }
	n.start()
	attempt := func(build fsm.BuildID, host pipeline.HostAccess) link.Assignment {
		a := job(fsm.AttemptRef{Job: fsm.JobID{Build: build, Seq: 1}, N: 1, Token: fsm.Token{Index: 1}})
		a.Work.Spec.Host = &host
		return a
	}
	allowed, refused := attempt(1, pipeline.HostAccess{Docker: true}), attempt(2, pipeline.HostAccess{Privileged: true})
	n.leader.assign(allowed, refused)
	n.exec.awaitRun(t, allowed.Ref)
	o := n.leader.awaitOutcome(t, refused.Ref)
	if o.Cause != fsm.CauseNodeLost || !strings.Contains(o.Message, "--allow privileged") {
		t.Errorf("the attempt ended with %+v, want it to be handed back", o)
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
		err := checkPlanSupport(c.work, &p)
		if (err == nil) != c.ok || err != nil && !strings.Contains(err.Error(), "upgrade all nodes") {
			t.Errorf("job %+v, work %+v: error %v", c.job, c.work, err)
		}
	}
}
