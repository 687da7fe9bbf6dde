package fsm

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/pipeline"
)

// newForgeEnv runs a script in which PUSH is a push of one commit to a forge with job statuses. A second passes
// after each line.
func newForgeEnv(t *testing.T, script string) *scriptEnv {
	t.Helper()
	env := newGraphEnv(t)
	script = strings.ReplaceAll(script, "PUSH", "push acme/api aaaa url=https://git.example.com/acme/api.git")
	script = strings.ReplaceAll(script, "\n", "\npass 1s\n")
	env.mustRun("listen forge/git.example.com gitea\njobstatuses forge/git.example.com on\n%s", script)
	return env
}

// planned returns the lines that plan a build.
func planned(build int, jobs string) string {
	return fmt.Sprintf("\nassign %d.0 n1\nfinish %[1]d.0 passed jobs=%s\n", build, jobs)
}

// ran returns the lines that run a job.
func ran(job string, status Status) string {
	return fmt.Sprintf("assign %s n1\nfinish %[1]s %s\n", job, status)
}

func TestEndOfHeldBuildKeepsLatestStatusOfCommit(t *testing.T) {
	for _, second := range []string{"retry=1", "branch=other"} {
		for _, end := range []string{"reject 1.2", "cancel 1"} {
			for first, latest := range map[Status]Status{Passed: Failed, Failed: Passed} {
				env := newForgeEnv(t, "PUSH"+planned(1, "unit,deploy;manual")+ran("1.1", first)+
					"PUSH "+second+planned(2, "unit")+ran("2.1", latest)+end)
				if second != "retry=1" { // a pass does not replace the failure on another ref
					latest = Failed
				}
				if got := env.lastStatuses()[""]; got != latest {
					t.Errorf("%s, then %s: the status is %s, want %s", second, end, got, latest)
				}
			}
		}
	}
}

func TestBuildThatRanNothingKeepsLatestStatusOfCommit(t *testing.T) {
	for _, refs := range [][3]string{{"", "branch=b", "branch=c"}, {"pr=1 base=a", "pr=2 base=b", "pr=3 base=c"}} {
		env := newForgeEnv(t, "PUSH "+refs[0]+planned(1, "unit")+"PUSH "+refs[1]+planned(2, "unit")+
			ran("2.1", Passed)+ran("1.1", Failed)+"PUSH "+refs[2]+planned(3, "unit;skip=main"))
		if got := env.lastStatuses(); got[""] != Failed || got["unit"] != Failed {
			t.Errorf("%s: the statuses are %v, want failures", refs[2], got)
		}
	}
}

func TestPipelineStatusEndsIfOnlyRejectedJobsRemain(t *testing.T) {
	env := newForgeEnv(t, "PUSH"+planned(1, "unit;pipeline=api,go:unit;manual;pipeline=deploy")+ran("1.1", Passed)+
		"approve 1.2\nPUSH retry=1 job=1\n"+ran("1.1", Passed)+"reject 1.2")
	if got := env.lastStatuses(); got["deploy"] != Canceled {
		t.Errorf("the statuses are %v, want deploy canceled", got)
	}
}

func TestRetryDoesNotMakeJobBehindApprovalPending(t *testing.T) {
	env := newForgeEnv(t, "PUSH"+planned(1, "deploy;manual,smoke:deploy,later;manual")+
		"approve 1.1\n"+ran("1.1", Failed)+"PUSH failed=1")
	if got := env.lastStatuses(); got["deploy"] != Failed || got["smoke"] != Canceled {
		t.Errorf("the statuses are %v, want those from before the retry", got)
	}
}

// newDeployingForgeEnv has the environment production, and a forge with job statuses.
func newDeployingForgeEnv(t *testing.T) (rollbackEnv, func() map[string]Status) {
	env := newRollbackEnv(t, StateVersion)
	env.must(Command{SetListener: &SetNotificationTarget{Listener: NotificationTarget{
		Name: "forge/forge.test", Kind: KindGitea, URL: "https://forge.test", Sealed: []byte("s"), JobStatuses: true,
	}}})
	return env, func() map[string]Status { return (&scriptEnv{state: env.State}).lastStatuses() }
}

func TestJobStatusFollowsResultThatChangesAtOnce(t *testing.T) {
	env, statuses := newDeployingForgeEnv(t)
	later := env.push("main", "a", deploys, pipeline.Job{Name: "later", When: pipeline.When{Manual: true}})
	id := JobID{Build: later.Build, Seq: 1}
	env.run(id, Passed)
	env.must(setProduction(env.restriction("release")))
	env.must(env.retryJob(id, false))
	if got := statuses(); got["deploy"] != Errored {
		t.Errorf("the statuses are %v, want deploy errored", got)
	}
}

func TestRefusedDeploymentDoesNotCountForPipelineStatus(t *testing.T) {
	env, statuses := newDeployingForgeEnv(t)
	old := env.push("main", "a", pipeline.Job{Name: "test", Pipeline: "api"},
		changed(deploysAfterTest, func(j *pipeline.Job) { j.Pipeline = "api" }))
	env.deploy("main", "ab")
	env.run(JobID{Build: old.Build, Seq: 1}, Passed)
	env.wantRefused(old, "ab")
	if got := statuses(); got["api"] != Passed || got["deploy"] != Canceled {
		t.Errorf("the statuses are %v, want api passed and deploy canceled", got)
	}
}

// On GitLab, the merge requests from one branch share a status.
func TestMergeRequestThatRanNothingKeepsStatusOfSourceBranch(t *testing.T) {
	env := newForgeEnv(t, "listen forge/git.example.com gitlab\nPUSH pr=1 base=a source=fix"+planned(1, "unit")+
		ran("1.1", Failed)+"PUSH pr=2 base=b source=fix"+planned(2, "unit;skip=main"))
	if got := env.lastStatuses(); got[""] != Failed || got["unit"] != Failed || env.state.notifications.Len() != 2 {
		t.Errorf("want two failures, got\n%s", env.notifications())
	}
}

func TestFullQueueKeepsResultsOfJobs(t *testing.T) {
	env := newForgeEnv(t, "PUSH"+planned(1, "unit,lint")+ran("1.1", Passed)+"PUSH branch=b"+planned(2, "docs"))
	tx := begin(env.state, env.state.index)
	forge, _ := env.state.NotificationTarget("forge/git.example.com")
	for _, want := range []string{"lint", "docs", "unit"} {
		n := tx.leastImportant(forge)
		if n.Job == nil || n.Job.Name != want {
			t.Fatalf("%+v is dropped, want the status of %s", n, want)
		}
		tx.discardNotification(n)
	}
}
