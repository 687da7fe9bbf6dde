package fsm

import "testing"

func TestPushWithoutFilesIsSkipped(t *testing.T) {
	env, _ := newStatusEnv(t)
	push := func(ref, sha string, want Status) {
		t.Helper()
		id := env.must(request(EventPush, ref, func(a *AddBuild) { a.Commit.SHA = sha })).Build
		before := env.notifications.Len()
		o := Outcome{Status: Errored, Cause: CauseConfig, NoPipeline: true}
		env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: o}})

		if b, _ := env.Build(id); b.Outcome() != want || env.notifications.Len() != before {
			t.Errorf("build %d is %s, and has sent %d statuses; want %s", id, b.Outcome(), env.notifications.Len()-before, want)
		}
	}

	push("refs/heads/gh-pages", "first", Errored)
	env.planPush("", "a", runsTests)
	push("refs/heads/gh-pages", "second", Skipped)
	push(mainRef, "b", Errored)
}
