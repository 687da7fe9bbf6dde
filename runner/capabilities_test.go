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

	private := attempt(3, pipeline.HostAccess{})
	private.Work.Engine = true
	n.leader.assign(allowed, private)
	if o := n.leader.awaitOutcome(t, private.Ref); o.Cause != fsm.CauseNodeLost || !strings.Contains(o.Message, "--allow engine") {
		t.Errorf("the attempt with a private engine ended with %+v, want it to be handed back", o)
	}
}
