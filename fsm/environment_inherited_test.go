package fsm

import (
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

func inherited(j pipeline.Job) pipeline.Job {
	j.Inherited = true
	return j
}

func TestInheritedDeploymentNeedsAllDeployedCommits(t *testing.T) {
	renamed := changed(deploys, func(j *pipeline.Job) { j.Name = "ship" })
	for name, tt := range map[string]struct {
		ref, sha string // of the deployment, if there is one
		job      pipeline.Job
		want     Status
	}{
		"first deployment": {job: inherited(deploys), want: Queued},
		"earlier release":  {"release", "a", inherited(deploys), Queued},
		"another hotfix":   {"other", "ay", inherited(deploys), Held},
		"reset branch":     {"hotfix", "ay", inherited(deploys), Queued},
		"renamed":          {"main", "ab", inherited(renamed), Held},
		"own change":       {"main", "ab", deploys, Queued},
	} {
		t.Run(name, func(t *testing.T) {
			env := newRollbackEnv(t, StateVersion)
			if tt.ref != "" {
				env.deploy(tt.ref, tt.sha)
			}
			env.wantStatus(env.push("hotfix", "ax", tt.job), tt.want)
		})
	}
}

func TestInheritedDeploymentNeedsTheCommitOfADeletedBranch(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.deploy("hotfix", "ay")
	env.must(Command{DropSchedules: &DropSchedules{Repo: "acme/api", Branch: "hotfix", By: ByWebhook}})
	env.wantStatus(env.push("hotfix", "ax", inherited(deploys)), Held)
}

func TestQueuedInheritedDeploymentIsOvertaken(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	id := env.push("hotfix", "ax", inherited(deploys))
	env.deploy("main", "ab")
	env.wantStatus(id, Held)

	env.must(Command{DecideJob: &DecideJob{Job: id, Approve: true, By: "ann"}})
	env.wantStatus(id, Queued)
}

func TestInheritedTestRunsWithAStoredToken(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.storeSecrets("GITHUB_TOKEN", "KEY")
	env.planAsking(pushOfCommit("", "ab"), "", runsTests)

	job := func(name string, ignoresToken bool, secrets ...string) pipeline.Job {
		return inherited(workflowJob(name, func(j *pipeline.Job) {
			j.Workflow.Secrets = append(secrets, "GITHUB_TOKEN")
			j.Workflow.IgnoresToken = ignoresToken
		}))
	}
	id := env.push("hotfix", "ax", job("ci/test", true), job("ci/release", false), job("ci/upload", true, "KEY"))
	env.wantJobs(id.Build, Queued, Held, Held)
}

func TestInheritedJobWithASecretIsHeld(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.storeSecrets("KEY")
	env.planAsking(pushOfCommit("", "ab"), "", runsTests)

	withSecret := inherited(pipeline.Job{Name: "unknown", Secrets: []string{"KEY"}})
	env.wantStatus(env.push("release", "ab", withSecret), Queued)

	id := env.push("hotfix", "ax", inherited(runsTests), withSecret)
	env.wantJobs(id.Build, Queued, Held)

	env.must(Command{DecideJob: &DecideJob{Job: id, Approve: true, By: "ann"}})
	env.wantStatus(id, Queued)
}

// The job can check out the commit of the run.
func TestDeploymentAfterAnInheritedRunIsHeld(t *testing.T) {
	for _, f := range runFormats() {
		env := newRollbackEnv(t, StateVersion).trustEnv
		env.planAsking(pushOfCommit("", "a"), "workflow_run", f.test)

		hotfix := request(EventPush, topicRef, func(add *AddBuild) { add.Commit.SHA = "x" })
		env.passCreating(env.planAsking(hotfix, "workflow_run", inherited(f.test)))
		env.wantJobs(env.planFollower(linearBranch{"a"}, f.deploy).ID, Held)
	}
}
