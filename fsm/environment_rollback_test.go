package fsm

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// rollbackEnv has the environment production. A commit's name spells its history: "ab" is a child of "a".
type rollbackEnv struct{ trustEnv }

func newRollbackEnv(t *testing.T, createdAt uint) rollbackEnv {
	env := rollbackEnv{newTrustEnv(t)}
	env.must(Command{RaiseVersion: &RaiseVersion{Version: createdAt}})
	env.must(setProduction(nil))
	env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
	return env
}

// build plans a build, and returns its last job.
func (env rollbackEnv) build(add Command, jobs ...pipeline.Job) JobID {
	env.t.Helper()
	id, sha := env.must(add).Build, add.AddBuild.Commit.SHA
	var ancestors []string
	for n := len(sha) - 1; n > 0; n-- {
		ancestors = append(ancestors, sha[:n])
	}
	o := Outcome{Status: Passed, Plan: &pipeline.Pipeline{Jobs: jobs}, History: NewCommitHistory(ancestors)}
	for _, j := range jobs {
		o.History.Jobs = append(o.History.Jobs, j.Name)
	}
	for _, logged := range slices.Concat([]string{sha}, ancestors) {
		o.History.Log = append(o.History.Log, LoggedCommit{SHA: logged})
	}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: o}})
	return JobID{Build: id, Seq: uint32(len(jobs))}
}

// push plans a push. A ref that starts with v is a tag.
func (env rollbackEnv) push(ref, sha string, jobs ...pipeline.Job) JobID {
	env.t.Helper()
	event, prefix := EventPush, "refs/heads/"
	if strings.HasPrefix(ref, "v") {
		event, prefix = EventTag, "refs/tags/"
	}
	return env.build(request(event, prefix+ref, func(c *AddBuild) { c.Commit.SHA = sha }), jobs...)
}

func (env rollbackEnv) deploy(ref, sha string) JobID {
	env.t.Helper()
	id := env.push(ref, sha, deploys)
	env.run(id, Passed)
	return id
}

func (env rollbackEnv) retryJob(id JobID, rollback bool) Command {
	b, _ := env.Build(id.Build)
	return env.retry(b, func(c *AddBuild) { c.RetryJob, c.Rollback = id.Seq, rollback })
}

func (env rollbackEnv) job(id JobID) *Job {
	j, _ := env.Job(id)
	return j
}

func (env rollbackEnv) production() *Environment {
	e, _ := env.Environment("acme/api", "production")
	return e
}

func (env rollbackEnv) wantRefused(id JobID, current string) {
	env.t.Helper()
	j := env.job(id)
	b, _ := env.Build(id.Build)
	command := fmt.Sprintf("narwhal retry %s --rollback", id)
	if j.Status != Canceled || j.Cause != CauseRejected || !strings.Contains(j.Message, command) {
		env.t.Errorf("job %s is %s (%s) %q, want it refused", id, j.Status, j.Cause, j.Message)
	}
	if b.Result() == Failed || b.Result() == Errored {
		env.t.Errorf("the result of build %d is %s", b.ID, b.Result())
	}
	if d := env.production().Current; d.SHA != current {
		env.t.Errorf("%s is deployed, want %s", d.SHA, current)
	}
}

func changed(j pipeline.Job, change func(*pipeline.Job)) pipeline.Job {
	change(&j)
	return j
}

var (
	deploysManually  = changed(deploys, func(j *pipeline.Job) { j.When.Manual = true })
	deploysAfterTest = changed(deploys, func(j *pipeline.Job) { j.Needs = []string{"test"} })
	deploysAtStep    = changed(deploys, func(j *pipeline.Job) {
		j.Steps = []pipeline.Step{{Name: "apply", When: pipeline.When{Manual: true}}}
	})
)

// startUntilStep starts the job deploysAtStep. While it awaits approval, newer deployments do not wait for it.
func (env rollbackEnv) startUntilStep(id JobID) AttemptRef {
	ref := env.start(id)
	env.must(Command{StartAttempt: &StartAttempt{Ref: ref, Waiting: []string{"apply"}}})
	return ref
}

func TestWhichCommitsAreOlder(t *testing.T) {
	for name, tt := range map[string]struct {
		ref, sha, deployedRef, deployed string
		older                           bool
	}{
		"earlier push":       {"main", "a", "main", "ab", true},
		"earlier tag":        {"v1", "a", "v2", "abc", true},
		"replaced by force":  {"main", "ab", "main", "ax", true},
		"removed by force":   {"main", "ab", "main", "a", true},
		"other branch":       {"one", "ab", "two", "ax", false},
		"same commit":        {"main", "ab", "v1", "ab", false},
		"newer tag, earlier": {"v2", "ab", "v1", "a", false},
	} {
		t.Run(name, func(t *testing.T) {
			env := newRollbackEnv(t, StateVersion)
			slow := env.push(tt.ref, tt.sha, pipeline.Job{Name: "test"}, deploysAfterTest)
			env.deploy(tt.deployedRef, tt.deployed)
			env.run(JobID{Build: slow.Build, Seq: 1}, Passed)
			if tt.older {
				env.wantRefused(slow, tt.deployed)
			} else {
				env.wantRefusal(env.job(slow), "")
			}
		})
	}
}

func TestOlderDeploymentIsRefusedAtEachStage(t *testing.T) {
	for name, start := range map[string]func(env rollbackEnv, id JobID) (finish func()){
		"queued": func(rollbackEnv, JobID) func() { return func() {} },
		"passes last": func(env rollbackEnv, id JobID) func() {
			ref := env.startUntilStep(id)
			return func() {
				if env.job(id).CanceledBy == "" {
					t.Error("the job was not stopped")
				}
				env.must(Command{FinishAttempt: &FinishAttempt{Ref: ref, Outcome: Outcome{Status: Passed}}})
				if d := env.production().Deployments[1]; d.Status != Canceled || d.Warning == "" {
					t.Errorf("deployment: %+v", d)
				}
			}
		},
		"passes after its build was canceled": func(env rollbackEnv, id JobID) func() {
			ref := env.startUntilStep(id)
			return func() {
				env.must(Command{CancelBuild: &CancelBuild{Build: id.Build, By: "bob"}})
				env.must(Command{FinishAttempt: &FinishAttempt{Ref: ref, Outcome: Outcome{Status: Passed}}})
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			env := newRollbackEnv(t, StateVersion)
			id := env.push("main", "a", deploysAtStep)
			finish := start(env, id)
			env.deploy("main", "ab")
			finish()
			env.wantRefused(id, "ab")
		})
	}
}

func TestLostDeploymentDoesNotRunAgainBesideANewerOne(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.deploy("main", "a")
	repeatable := deploysAtStep
	repeatable.ExplicitRerun = true
	id := env.push("main", "ab", repeatable)
	ref := env.startUntilStep(id)
	env.start(env.push("main", "abc", deploys))
	env.wantStatus(id, Running)
	env.must(Command{LoseAttempt: &LoseAttempt{Ref: ref}})
	env.wantRefused(id, "a")
}

func (env rollbackEnv) wantStatus(id JobID, want Status) {
	env.t.Helper()
	if j := env.job(id); j.Status != want {
		env.t.Errorf("job %s is %s %q, want %s", id, j.Status, j.Message, want)
	}
}

func TestApprovalAsRollback(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	id := env.push("main", "a", deploysManually)
	newer := env.deploy("main", "ab")
	env.want(ErrRollback, Command{DecideJob: &DecideJob{Job: id, Approve: true, By: "ann"}})
	env.wantStatus(id, Held)
	env.must(Command{DecideJob: &DecideJob{Job: id, Approve: true, By: "ann", Rollback: true, Comment: "ab leaks"}})
	env.run(id, Passed)
	if d := env.production().Current; d.SHA != "a" || d.RollbackFrom != "ab" || d.RollbackBy != "ann" || d.Comment != "ab leaks" {
		t.Errorf("current deployment: %+v", d)
	}
	events := slices.Collect(env.AuditEvents(0))
	if events[0].Did != AuditRollbackStarted || events[0].By != "ann" || events[1].Comment != "ab leaks" {
		t.Errorf("audit events: %+v, %+v", events[0], events[1])
	}
	forward := env.must(env.retryJob(newer, false)).Build
	env.wantStatus(JobID{Build: forward, Seq: 1}, Queued)
}

func TestRetryAsRollback(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	first := env.deploy("v1", "a")
	env.deploy("v2", "ab")
	env.want(ErrRollback, env.retryJob(first, false))
	b, _ := env.Build(first.Build)
	whole := env.build(env.retry(b, nil), deploys)
	env.wantRefused(whole, "ab")

	rollback := JobID{Build: env.must(env.retryJob(whole, true)).Build, Seq: 1}
	env.wantStatus(rollback, Queued)
	env.deploy("v3", "abc") // a fix, which the rollback must not replace
	env.wantRefused(rollback, "abc")
	env.want(ErrRollback, env.retryJob(rollback, false))
}

func TestRetryWithinTheBuildAsRollback(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	id := env.push("main", "a", pipeline.Job{Name: "held", When: pipeline.When{Manual: true}}, deploys)
	env.run(id, Passed)
	env.deploy("main", "ab")
	env.want(ErrRollback, env.retryJob(id, false))
	env.must(env.retryJob(id, true))
	env.must(Command{CancelJob: &CancelJob{Job: id, By: "bob"}})
	if n := len(env.production().Deployments); n != 2 {
		t.Errorf("%d deployments after a retry that never started, want 2", n)
	}
	env.want(ErrRollback, env.retryJob(id, false))
	env.must(env.retryJob(id, true))
	env.must(Command{AssignJob: &AssignJob{Job: id, N: 2, Node: "n1", Incarnation: 1}})
	ref := env.job(id).Ref(env.job(id).Attempts[1])
	env.must(Command{StartAttempt: &StartAttempt{Ref: ref}})
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: ref, Outcome: Outcome{Status: Passed}}})
	e := env.production()
	if d := e.Current; len(e.Deployments) != 3 || d.Job != id || d.RollbackFrom != "ab" || e.Deployments[2].RollbackFrom != "" {
		t.Errorf("%d deployments, the current one is %+v", len(e.Deployments), d)
	}
	if b, _ := env.Build(id.Build); !slices.Contains(b.StartedBy, "bob") {
		t.Errorf("the build was started by %v", b.StartedBy)
	}
}

func TestOlderTriggerJobStopsItsBuild(t *testing.T) {
	env := rollbackEnv{newTriggerEnv(t, "acme/api")}
	env.must(Command{RaiseVersion: &RaiseVersion{Version: StateVersion}})
	env.must(setProduction(nil))
	job := changed(triggersDeploy, func(j *pipeline.Job) { j.Environment = "production" })
	id := env.push("main", "a", job)
	downstream := env.trigger(env.job(id), "refs/heads/topic").Downstream
	env.deploy("main", "ab")
	env.wantRefused(id, "ab")
	if b, _ := env.Build(downstream); b.Status != Canceled {
		t.Errorf("the triggered build is %s", b.Status)
	}
	env.wantRefused(env.push("v1", "a", job), "ab")
}

func TestRollbackCoversTheJobOfAPlaceholder(t *testing.T) {
	for _, rollback := range []bool{false, true} {
		env := newRollbackEnv(t, StateVersion)
		env.deploy("v2", "ab")
		placeholder := changed(deploys, func(j *pipeline.Job) { j.Deferred = &pipeline.Deferred{Job: j.Name} })
		id := env.build(request(EventTag, "refs/tags/v1", func(c *AddBuild) { c.Rollback = rollback }), placeholder)
		env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(id), Outcome: Outcome{
			Status: Passed, Plan: &pipeline.Pipeline{FollowUp: true, Jobs: []pipeline.Job{deploys}},
		}}})
		if added := (JobID{Build: id.Build, Seq: 2}); rollback {
			env.wantStatus(added, Queued)
		} else {
			env.wantRefused(added, "ab")
		}
	}
}

func TestPlanReportsDistantDescendant(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	distant := strings.Repeat("a", MaxAncestors+2)
	env.deploy("v2", distant)
	id := env.must(request(EventTag, "refs/tags/v1", nil)).Build
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.assignPlan(id), Outcome: Outcome{
		Status: Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{deploys}},
		History: &CommitHistory{Descendants: []string{distant}},
	}}})
	env.wantRefused(JobID{Build: id, Seq: 1}, distant)
}

func TestExistingEnvironmentWarnsUntilRollbacksAreRequired(t *testing.T) {
	env := newRollbackEnv(t, stateversion.Reuse)
	first := env.deploy("main", "a")
	second := env.deploy("main", "ab")
	env.must(setProduction(nil))
	id := JobID{Build: env.must(env.retryJob(first, false)).Build, Seq: 1}
	env.run(id, Passed)
	if d := env.production().Current; d.SHA != "a" || d.Warning == "" || env.job(id).RollbackWarning == "" {
		t.Errorf("current deployment: %+v", d)
	}
	env.run(JobID{Build: env.must(env.retryJob(second, false)).Build, Seq: 1}, Passed)
	id = JobID{Build: env.must(env.retryJob(first, false)).Build, Seq: 1}
	require := setProduction(nil)
	require.SetEnvironment.RequireRollback = new(true)
	env.must(require)
	env.wantRefused(id, "ab")
	if env.must(setProduction(nil)); !env.production().RequireRollback {
		t.Error("a command without the setting has reset it")
	}
}

func TestPreviewFollowsTheCurrentDeployment(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	env.deploy("main", "a")
	first, last := env.push("main", "ab", deploysManually), env.push("main", "abcd", deploysManually)
	want := func(id JobID, older bool, commits ...LoggedCommit) {
		t.Helper()
		p, _ := env.PreviewDeployment(env.job(id))
		if p.Older != older || p.NeedsRollback != older || p.More || !slices.Equal(p.Commits, commits) {
			t.Errorf("preview of job %s: %+v, want the commits %v", id, p, commits)
		}
	}
	want(last, false, LoggedCommit{SHA: "abcd"}, LoggedCommit{SHA: "abc"}, LoggedCommit{SHA: "ab"})
	env.deploy("v1", "abc")
	want(last, false, LoggedCommit{SHA: "abcd"})
	want(first, true, LoggedCommit{SHA: "abc"})
}

func TestJobWithoutStepsToRunIsNoDeployment(t *testing.T) {
	empty := changed(deploys, func(j *pipeline.Job) {
		j.Steps = []pipeline.Step{{Name: "ship", Skip: "no tag"}, {Name: "undo", When: pipeline.When{On: pipeline.OnFailure}}}
	})
	env := newRollbackEnv(t, StateVersion)
	older := env.push("main", "a", changed(empty, func(j *pipeline.Job) { j.When.Manual = true }))
	waiting := env.push("main", "ab", deploys)
	env.run(env.push("main", "abc", empty), Passed)
	if e := env.production(); e.Current != nil || len(e.Deployments) > 0 {
		t.Fatalf("%d deployments, the current one is %+v", len(e.Deployments), e.Current)
	}
	env.run(waiting, Passed)
	env.must(Command{DecideJob: &DecideJob{Job: older, Approve: true, By: "ann"}}) // it needs no rollback
	env.run(older, Passed)

	rejected := Outcome{Status: Passed, Steps: []StepResult{{Status: Skipped}, {Status: Failed, Cause: CauseRejected, Allowed: true}}}
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: env.start(env.push("main", "abcd", deploys)), Outcome: rejected}})
	if e := env.production(); e.Current.Job != waiting || e.Deployments[0].Status != Skipped {
		t.Errorf("the current deployment is %+v, and the last one %+v", e.Current, e.Deployments[0])
	}
}

func TestRestrictedEnvironmentNamesTheFix(t *testing.T) {
	for version, want := range map[uint]bool{stateversion.Outcomes - 1: false, stateversion.Outcomes: true} {
		env := newTrustEnv(t)
		env.must(Command{RaiseVersion: &RaiseVersion{Version: version}})
		env.must(setProduction(env.restriction("protected")))
		_, j := env.plan(request(EventPush, "refs/heads/x", nil), atHead, deploys)
		if env.wantRefusal(j, "refs/heads/x"); strings.Contains(j.Message, "narwhal environment set production") != want {
			t.Errorf("version %d: %s", version, j.Message)
		}
	}
}

func TestManualStepOfOlderDeployment(t *testing.T) {
	applies := changed(deploys, func(j *pipeline.Job) {
		j.Steps = []pipeline.Step{{Name: "apply", When: pipeline.When{Manual: true}}, {Name: "check"}}
	})
	approve := func(id JobID, rollback bool) Command {
		return Command{DecideStep: &DecideStep{Job: id, Step: "apply", Approve: true, By: "ann", Rollback: rollback}}
	}
	for _, newerFirst := range []bool{false, true} {
		env := newRollbackEnv(t, StateVersion)
		older := env.push("main", "a", applies)
		env.must(Command{StartAttempt: &StartAttempt{Ref: env.start(older), Waiting: []string{"apply"}}})
		newer := env.push("main", "ab", applies)
		env.must(Command{StartAttempt: &StartAttempt{Ref: env.start(newer), Waiting: []string{"apply"}}})
		if newerFirst {
			env.must(approve(newer, false))
		}
		if p, _ := env.PreviewDeployment(env.job(older)); p.NeedsRollback != newerFirst {
			t.Errorf("the newer job is approved: %t, and the older one needs a rollback: %t", newerFirst, p.NeedsRollback)
		}
		if newerFirst {
			err := env.do(approve(older, false)).Err
			if want := "narwhal approve 1.1 --step apply --rollback"; !errors.Is(err, ErrRollback) || !strings.Contains(err.Error(), want) {
				t.Errorf("got %v, want an error with %q", err, want)
			}
		}
		env.must(approve(older, newerFirst))
	}
}
