package fsm

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func TestCommitStatusCombinesResultsOfJobs(t *testing.T) {
	bothFail := "PUSH" + planned(1, "unit,lint") + ran("1.1", Failed) + ran("1.2", Failed)
	for name, tt := range map[string]struct {
		script string
		want   Status
	}{
		"another branch lacks the job": {bothFail + "PUSH branch=other" + planned(2, "docs") + ran("2.1", Passed), Failed},
		"a retry passes":               {bothFail + "PUSH retry=1" + planned(2, "unit,lint") + ran("2.1", Passed) + ran("2.2", Passed), Passed},
		"a retry is canceled":          {bothFail + "PUSH retry=1" + planned(2, "unit,lint") + ran("2.1", Passed) + "cancel 2", Failed},
		"a retry holds the job":        {bothFail + "PUSH retry=1" + planned(2, "unit,lint;manual") + ran("2.1", Passed), Failed},
		"a retry no longer has it":     {bothFail + "PUSH retry=1" + planned(2, "unit") + ran("2.1", Passed), Passed},
		"a pass is retried and canceled": {
			"PUSH" + planned(1, "unit") + ran("1.1", Passed) + "PUSH retry=1" + planned(2, "unit") + "cancel 2", Passed,
		},
	} {
		if got := newForgeEnv(t, tt.script).lastStatuses()[""]; got != tt.want {
			t.Errorf("%s: the status is %s, want %s", name, got, tt.want)
		}
	}
}

func TestBlockingJobKeepsTheCommitPending(t *testing.T) {
	for approve, want := range map[bool]Status{true: Passed, false: Canceled} {
		forge, statuses := newDeployingForgeEnv(t)
		env := forge.trustEnv
		b, j := env.plan(request(EventPush, mainRef, nil), atHead,
			runsTests, pipeline.Job{Name: "gate", When: pipeline.When{Manual: true}, Blocking: true})
		env.run(j.ID, Passed)
		if got := statuses()[""]; got != Running {
			t.Errorf("the status is %s before the decision", got)
		}

		gate := JobID{Build: b.ID, Seq: 2}
		env.must(Command{DecideJob: &DecideJob{Job: gate, Approve: approve, By: "ann"}})
		if approve {
			env.run(gate, Passed)
		}
		if b, _ = env.Build(b.ID); statuses()[""] != want || b.Result() != want {
			t.Errorf("the status is %s and the result %s, want %s", statuses()[""], b.Result(), want)
		}
	}
}

func TestFailureOfDeletedBranchYieldsOnlyToAResult(t *testing.T) {
	for job, want := range map[*pipeline.Job]Status{&runsTests: Passed, &skipsTests: Failed} {
		forge, statuses := newDeployingForgeEnv(t)
		env := forge.trustEnv
		_, j := env.plan(request(EventPush, "refs/heads/old", nil), atHead, runsTests)
		env.run(j.ID, Failed)
		if _, j = env.plan(request(EventPush, topicRef, nil), atHead, *job); j.Status == Queued {
			env.run(j.ID, Passed)
		}

		env.must(Command{DropSchedules: &DropSchedules{Repo: j.Repo, Branch: "old", By: ByWebhook}})
		if got := statuses(); got[""] != want || got["test"] != want {
			t.Errorf("the statuses are %v, want %s", got, want)
		}
	}
}

func TestResultsSurviveUpgradeSnapshotAndRemovalOfBuilds(t *testing.T) {
	env := rollbackEnv{newTrustEnv(t)}
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Outcomes}})
	env.must(setProduction(nil))
	env.deploy("main", "a")
	failed := env.push("main", "ab", pipeline.Job{Name: "api", Changes: pipeline.Changes{Paths: []string{"api/x"}}})
	env.run(failed, Failed)

	env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
	env.must(Command{ChangeHistory: &ChangeHistory{Expire: &ExpireBuilds{Builds: []BuildID{1, failed.Build}}}})
	manual := env.build(request(EventManual, mainRef, func(c *AddBuild) { c.Commit.SHA, c.Commit.Unverified = "ab", false }), runsTests)
	env.run(manual, Passed)
	next := env.must(request(EventPush, mainRef, func(c *AddBuild) { c.Commit.SHA = "abc" })).Build

	var snapshot bytes.Buffer
	must(env.WriteTo(&snapshot))
	s := must(Restore(&snapshot))

	b, _ := s.Build(manual.Build)
	if status, from := s.BranchResult(b, Passed); status != Failed || from != failed.Build {
		t.Errorf("the branch is %s, from build %d", status, from)
	}
	b, _ = s.Build(next)
	if bases, _, _, pending := s.PathChanges(b, env.job(JobID{Build: next})); bases[0] != "ab" || len(pending["api"].Paths) != 1 {
		t.Errorf("the next push has the bases %q and the changes %v", bases, pending)
	}
	if e, _ := s.Environment("acme/api", "production"); len(e.Jobs) != 1 || e.Jobs[0].SHA != "a" {
		t.Errorf("the jobs have deployed %v", e.Jobs)
	}
}

func TestOtherBranchesDoNotEvictTheDefaultBranch(t *testing.T) {
	tx := begin(newRollbackEnv(t, StateVersion).State, 1)
	record := func(ref string) *branchRecord { return tx.branchOf(&Commit{Repo: "acme/api", Ref: ref}) }
	add := func(ref string) {
		r := record(ref)
		r.Updated = tx.nextBuild
		tx.nextBuild++
		tx.branchRecords.Insert(r.key(), r)
		tx.evictBranchRecord("acme/api")
	}

	add(mainRef)
	for i := range maxBranchRecords {
		add(fmt.Sprint(topicRef, i))
	}
	if record(mainRef).Updated == 0 || record(topicRef+"0").Updated != 0 || record(topicRef+"1").Updated == 0 {
		t.Error("another record than that of the oldest unprotected branch was evicted")
	}
}

func TestFailureOfDeletedTagYields(t *testing.T) {
	for isLateWebhook, want := range map[bool]Status{false: Passed, true: Failed} {
		forge, statuses := newDeployingForgeEnv(t)
		env := forge.trustEnv
		_, good := env.plan(request(EventTag, "refs/tags/v1", nil), atHead, runsTests)
		env.run(good.ID, Passed)
		if isLateWebhook {
			env.plan(request(EventTag, "refs/tags/v1-typo", func(c *AddBuild) { c.Commit.SHA = "old" }), atHead, skipsTests)
		}

		_, bad := env.plan(request(EventTag, "refs/tags/v1-typo", nil), atHead, runsTests)
		env.must(Command{DropSchedules: &DropSchedules{Repo: bad.Repo, Tag: "v1-typo", By: ByWebhook}})
		env.run(bad.ID, Failed)

		if got := statuses()[""]; got != want {
			t.Errorf("late webhook %t: the status is %s, want %s", isLateWebhook, got, want)
		}

		b, _ := env.Build(bad.ID.Build)
		gone := RefUpdate{Ref: b.Commit.Ref, Was: b.Commit.SHA}
		env.must(Command{SeeHeads: &UpdateRefs{Repo: bad.Repo, CloneURL: b.Commit.CloneURL, Heads: []RefUpdate{gone}}})
		if got := statuses()[""]; got != Passed {
			t.Errorf("late webhook %t: after catch-up, the status is %s", isLateWebhook, got)
		}
	}
}

func TestSkipDoesNotEndTheErrorOfAJobThatHasStarted(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	api := pipeline.Job{Name: "api", Changes: pipeline.Changes{All: true}}
	env.run(env.push("main", "a", api), Errored)

	api.Skip = "if"
	api.Changes.Postponed = true
	next := env.push("main", "ab", api, runsTests)
	env.run(next, Passed)

	b, _ := env.Build(next.Build)
	if status, _ := env.BranchResult(b, Passed); status != Errored {
		t.Errorf("the branch is %s", status)
	}
}

func TestBuildThatPassesBesideALaterFailureEndsItsCancellations(t *testing.T) {
	handler := pipeline.Job{Name: "report", Needs: []string{"test"}, When: pipeline.When{On: pipeline.OnFailure}}
	upload := pipeline.Job{Name: "upload", Needs: []string{"report"}}

	forge, statuses := newDeployingForgeEnv(t)
	env := forge.trustEnv
	first, slow := env.plan(request(EventPush, mainRef, nil), atHead, runsTests, handler, upload)
	second, fast := env.plan(env.retry(first, nil), atHead, runsTests, handler, upload)
	env.run(fast.ID, Failed)
	env.must(Command{CancelJob: &CancelJob{Job: JobID{Build: second.ID, Seq: 2}, By: "ann"}})
	env.run(slow.ID, Passed)

	if got := statuses()[""]; got != Passed {
		t.Errorf("the status is %s", got)
	}
}

func TestFailureOfARemovedJobAwaitsOnlyAJobWithItsStep(t *testing.T) {
	filtered := func(name, command string) pipeline.Job {
		steps := []pipeline.Step{{Name: "setup", Command: []string{"make tools"}}, {Name: "work", Command: []string{command}}}
		return pipeline.Job{Name: name, Changes: pipeline.Changes{All: true}, Steps: steps}
	}

	for command, want := range map[string]Status{"make api": Failed, "make docs": Passed} {
		env := newRollbackEnv(t, StateVersion)
		failure := Outcome{Status: Failed, Steps: []StepResult{{Name: "setup", Status: Passed}, {Name: "work", Status: Failed}}}
		env.must(Command{FinishAttempt: &FinishAttempt{
			Ref: env.start(env.push("main", "a", filtered("api", "make api"))), Outcome: failure,
		}})

		added := filtered("other", command)
		added.When.Manual = true
		next := env.push("main", "ab", added, runsTests)
		env.run(next, Passed)

		b, _ := env.Build(next.Build)
		if status, _ := env.BranchResult(b, Passed); status != want {
			t.Errorf("if the new job runs %q, the branch is %s, want %s", command, status, want)
		}
	}
}

func TestLateApprovalSettlesTheChangesOfLaterPushes(t *testing.T) {
	for _, isCarried := range []bool{true, false} {
		env := newRollbackEnv(t, StateVersion)
		job := changed(deploysManually, func(j *pipeline.Job) { j.Changes.Paths = []string{"api/main.go"} })
		first := env.push("main", "a", job)
		job.Changes.Carried = isCarried
		env.push("main", "ab", job)

		env.must(Command{DecideJob: &DecideJob{Job: first, Approve: true, By: "ann"}})
		env.run(first, Passed)

		next, _ := env.Build(env.must(request(EventPush, mainRef, func(c *AddBuild) { c.Commit.SHA = "abc" })).Build)
		_, _, _, pending := env.PathChanges(next, env.job(JobID{Build: next.ID}))
		if isSettled := len(pending[job.Name].Paths) == 0; isSettled != isCarried {
			t.Errorf("carried %t: the next push has the changes %v", isCarried, pending)
		}
	}
}

func TestPassWithOtherInputsDoesNotEndTheFailureOfAPush(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.run(env.push("main", "a", deploys), Failed)

	staging := map[string]string{"target": "staging"}
	for i, tt := range []struct {
		inputs       map[string]string
		result, want Status
	}{{staging, Passed, Failed}, {staging, Failed, Failed}, {staging, Passed, Failed}, {nil, Passed, Passed}, {staging, Passed, Passed}} {
		start := request(EventManual, mainRef, func(c *AddBuild) { c.Key, c.Inputs = fmt.Sprint("start", i), tt.inputs })
		id := env.build(start, deploys)
		env.run(id, tt.result)

		b, _ := env.Build(id.Build)
		if status, _ := env.BranchResult(b, b.Status); status != tt.want {
			t.Errorf("after build %d, the branch is %s, want %s", b.ID, status, tt.want)
		}
	}
}
