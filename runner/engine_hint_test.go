package runner

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/grant"
	"github.com/codepr/narwhal/pipeline"
)

func TestFailedDockerCommandSaysWhyTheJobHasNoEngine(t *testing.T) {
	n := newTestNode(t)
	n.start()

	notice := grant.Withheld{What: grant.PrivateEngine, Rule: "add --allow engine"}.Notice()
	for i, c := range []struct {
		command, notice string
		want            bool
	}{
		{"docker compose up", notice, true},
		{"make", notice, false},
		{"DOCKER_HOST=tcp://a docker ps", notice, false},
		{"docker compose up", "this job runs without secret A: a rule", false},
	} {
		a := job(fsm.AttemptRef{Job: fsm.JobID{Build: fsm.BuildID(i + 1), Seq: 1}, N: 1, Token: fsm.Token{Index: 1}})
		a.Work.Notices = []string{c.notice}
		a.Work.Spec.Steps = []pipeline.Step{{Name: "a", Command: []string{c.command}}, {Name: "b", Command: []string{"docker ps"}}}
		n.leader.assign(a)
		n.exec.awaitRun(t, a.Ref)
		n.exec.exit(a.Ref, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Steps: []fsm.StepResult{
			{Name: "a", Status: fsm.Failed, Cause: fsm.CauseFailure}, {Name: "b", Status: fsm.Skipped},
		}})

		if o := n.leader.awaitOutcome(t, a.Ref); strings.Contains(o.Message, "--allow engine") != c.want {
			t.Errorf("%+v: the message is %q", c, o.Message)
		}
	}
}
