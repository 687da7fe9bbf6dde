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

	notice := grant.Withheld{What: grant.PrivateEngine, Rule: "only on an ephemeral worker"}.Notice()
	for i, c := range []struct {
		command, notice, want string
	}{
		{"docker compose up", notice, "ephemeral worker"},
		{"make", notice, ""},
		{"DOCKER_HOST=tcp://a docker ps", notice, ""},
		{"docker compose up", "this job runs without secret A: a rule", "--allow engine"},
	} {
		a := job(fsm.AttemptRef{Job: fsm.JobID{Build: fsm.BuildID(i + 1), Seq: 1}, N: 1, Token: fsm.Token{Index: 1}})
		a.Work.Notices = []string{c.notice}
		a.Work.Spec.Steps = []pipeline.Step{{Name: "a", Command: []string{c.command}}, {Name: "b", Command: []string{"docker ps"}}}
		n.leader.assign(a)
		n.exec.awaitRun(t, a.Ref)
		n.exec.exit(a.Ref, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, Steps: []fsm.StepResult{
			{Name: "a", Status: fsm.Failed, Cause: fsm.CauseFailure}, {Name: "b", Status: fsm.Skipped},
		}})

		o := n.leader.awaitOutcome(t, a.Ref)
		if hasHint := strings.Contains(o.Message, "needs an engine"); hasHint != (c.want != "") || !strings.Contains(o.Message, c.want) {
			t.Errorf("%+v: the message is %q", c, o.Message)
		}
	}
}
