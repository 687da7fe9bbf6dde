package fsm

import (
	"testing"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/pipeline"
)

func doubted(j pipeline.Job) pipeline.Job {
	j.Doubted = true
	return j
}

var onHost = map[string]string{"role": "deployer"}

// addProcessNode adds a node without containers, which onHost selects.
func (env trustEnv) addProcessNode() {
	env.t.Helper()
	host := Node{ID: "host", Executor: "process", Labels: onHost, Incarnation: 1, Capacity: pipeline.Resources{CPU: 8000, Memory: 1 << 34}}
	env.must(Command{UpsertNode: &UpsertNode{Node: host}})
}

func TestDoubtHoldsTheJobsThatCanPublish(t *testing.T) {
	asks := func(scope string, level credential.Level) func(*pipeline.Job) {
		return func(j *pipeline.Job) {
			j.Credentials = &credential.Spec{Permissions: credential.Permissions{scope: level}}
			j.Workflow.IgnoresToken = false
		}
	}
	reads := func(secret string) func(*pipeline.Job) {
		return func(j *pipeline.Job) { j.Workflow.Secrets = append(j.Workflow.Secrets, secret) }
	}

	for name, tt := range map[string]struct {
		change func(*pipeline.Job)
		want   Status
	}{
		"a test":                 {func(*pipeline.Job) {}, Queued},
		"the stored token":       {func(j *pipeline.Job) { j.Workflow.IgnoresToken = false }, Held},
		"a token that reads":     {asks("contents", credential.Read), Queued},
		"a token that writes":    {asks("contents", credential.Write), Held},
		"an ID token":            {func(j *pipeline.Job) { j.Credentials = &credential.Spec{AnyAudience: true} }, Held},
		"a secret":               {reads("KEY"), Held},
		"a missing secret":       {reads("MISSING"), Queued},
		"an environment":         {func(j *pipeline.Job) { j.Environment = "production" }, Held},
		"the logins of its host": {func(j *pipeline.Job) { j.Labels = onHost }, Held},
	} {
		env := newRollbackEnv(t, StateVersion)
		env.storeSecrets("GITHUB_TOKEN", "KEY")
		env.must(Command{UpsertNode: &UpsertNode{Node: Node{ID: "containers", Executor: "docker"}}})
		env.addProcessNode()

		spec := workflowJob("ci/job", reads("GITHUB_TOKEN"), func(j *pipeline.Job) { j.Workflow.IgnoresToken = true }, tt.change)
		j := env.job(env.push("v1", "a", doubted(spec)))

		// A held job may be a test, so the commit cannot pass without it.
		blocks := tt.want == Held && spec.Environment == ""
		if j.Status != tt.want || j.Spec.Blocking != blocks {
			t.Errorf("%s: the job is %s %q, blocking: %t", name, j.Status, j.Message, j.Spec.Blocking)
		}
	}
}

func TestDeploymentAfterADoubtedRunIsHeld(t *testing.T) {
	for _, f := range runFormats() {
		for isApproved, want := range map[bool]Status{false: Held, true: Queued} {
			env := newRollbackEnv(t, StateVersion).trustEnv
			first := doubted(f.test)
			first.When.Manual = isApproved

			b := env.planAsking(pushOfCommit("", "a"), "workflow_run", first)
			if isApproved {
				env.must(Command{DecideJob: &DecideJob{Job: JobID{Build: b.ID, Seq: 1}, Approve: true, By: "ann"}})
			}
			env.passCreating(b)
			env.wantJobs(env.planFollower(linearBranch{"a"}, f.deploy).ID, want)
		}
	}
}

func TestJobIsHeldIfItsHostJoinsLater(t *testing.T) {
	job := pipeline.Job{Name: "publish", Labels: onHost}

	for name, tt := range map[string]struct {
		job        pipeline.Job
		isRestored bool
		want       Status
	}{
		"an ordinary job": {job: job, want: Assigned},
		"inherited":       {job: inherited(job), want: Held},
		"doubted":         {job: doubted(job), want: Held},
		"restored":        {job: job, isRestored: true, want: Held},
	} {
		t.Run(name, func(t *testing.T) {
			env := newRollbackEnv(t, StateVersion)
			env.planAsking(pushOfCommit("", "ab"), "", runsTests)

			id := env.push("hotfix", "ax", tt.job)
			if tt.isRestored {
				env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})
			}
			env.wantStatus(id, Queued)

			env.addProcessNode()
			assign := Command{AssignJob: &AssignJob{Job: id, N: 1, Node: "host", Incarnation: 1}}
			env.must(assign)
			env.wantStatus(id, tt.want)

			if tt.want == Held {
				env.must(Command{DecideJob: &DecideJob{Job: id, Approve: true, By: "ann"}})
				env.must(assign)
				env.wantStatus(id, Assigned)
			}
		})
	}
}
