package fsm

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/pipeline"
)

// envWithHeldJobs returns a scriptEnv with n builds, each with one job that awaits approval.
func envWithHeldJobs(t *testing.T, n int, ref func(i int) string) *scriptEnv {
	env := &scriptEnv{t: t, state: New(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
	env.apply([]Command{{At: env.at, UpsertNode: &UpsertNode{Node: Node{ID: "n1", Incarnation: 1, Capacity: pipeline.Resources{CPU: 4000}}}}})
	for i := range n {
		env.hold(i, ref(i))
	}
	return env
}

func (env *scriptEnv) hold(i int, ref string) BuildID {
	env.t.Helper()
	c := Commit{Repo: "r", SHA: fmt.Sprint("s", i), Ref: ref, Event: EventPush}
	env.apply([]Command{{At: env.at, AddBuild: &AddBuild{Key: c.Key(), Commit: c}}})
	id := env.state.nextBuild - 1
	env.apply([]Command{{At: env.at, AssignJob: &AssignJob{Job: JobID{Build: id}, N: 1, Node: "n1", Incarnation: 1}}})
	plan, _ := env.state.Job(JobID{Build: id})
	env.apply([]Command{{At: env.at, FinishAttempt: &FinishAttempt{Ref: plan.Ref(plan.Attempts[0]), Outcome: Outcome{Status: Passed,
		Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "deploy", When: pipeline.When{Manual: true}}}}}}}})
	return id
}

func (env *scriptEnv) statuses() string {
	var out []string
	for id := BuildID(1); id < env.state.nextBuild; id++ {
		j, _ := env.state.Job(JobID{Build: id, Seq: 1})
		out = append(out, string(j.Status))
	}
	return strings.Join(out, " ")
}

// Every push adds a held job. Above maxHeld on one ref, the oldest is canceled.
func TestHeldJobsPerRefAreBounded(t *testing.T) {
	env := envWithHeldJobs(t, maxHeld+2, func(i int) string {
		if i == 1 {
			return "refs/heads/other"
		}
		return "refs/heads/main"
	})
	want := "canceled " + strings.TrimSpace(strings.Repeat("held ", maxHeld+1))
	if got := env.statuses(); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	b, _ := env.state.Build(1)
	if b.Status != Canceled || !strings.Contains(b.Message, "20 newer builds") {
		t.Errorf("build 1 is %s: %s", b.Status, b.Message)
	}
}

// Artifacts do not expire while a job that may need them awaits approval.
func TestLiveBuildKeepsArtifacts(t *testing.T) {
	env := &scriptEnv{t: t, state: newCurrentState(), at: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
	env.block("node n1\npush r a\nassign 1.0 n1\nfinish 1.0 passed jobs=build,deploy:build;manual\nassign 1.1 n1\nfinish 1.1 passed left=d/1h")
	expired := func(after time.Duration) bool {
		j, _ := env.state.Job(JobID{Build: 1, Seq: 1})
		return env.state.Expired(j.ID, j.Attempts[0].Artifacts, env.at.Add(after))
	}
	if expired(2 * time.Hour) {
		t.Error("the artifacts expired while a job was awaiting approval")
	}
	env.block("reject 1.2")
	if !expired(2*time.Hour) || expired(0) {
		t.Error("the artifacts of an ended build did not expire at their expiry time")
	}
}

// Held jobs older than approvalTimeout are canceled when the next build is added.
func TestHeldJobsExpire(t *testing.T) {
	env := envWithHeldJobs(t, 2, func(int) string { return "refs/heads/main" })
	env.at = env.at.Add(approvalTimeout / 2)
	env.hold(2, "refs/heads/main")
	env.at = env.at.Add(approvalTimeout/2 + time.Second)
	env.hold(3, "refs/heads/main")
	if got := env.statuses(); got != "canceled canceled held held" {
		t.Error(got)
	}
	j, _ := env.state.Job(JobID{Build: 2, Seq: 1})
	if j.Cause != CauseRejected || !strings.Contains(j.Message, "30 days") {
		t.Errorf("%s: %s", j.Cause, j.Message)
	}
	if env.state.LiveBuilds() != 2 {
		t.Errorf("%d live builds, want 2", env.state.LiveBuilds())
	}
}
