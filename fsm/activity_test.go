package fsm

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

const pullRef = "refs/pull/1/head"

// finishPlan ends the plan job of a build. The remote confirms the build's commit, unless o says otherwise.
func (env trustEnv) finishPlan(id BuildID, o Outcome) {
	env.t.Helper()
	b, _ := env.Build(id)
	plan, _ := env.Job(JobID{Build: id})
	env.must(Command{AssignJob: &AssignJob{Job: plan.ID, N: len(plan.Attempts) + 1, Node: "n1", Incarnation: 1}})
	if o.Status = Passed; o.Ref == nil && b.RefState == RefUnchecked {
		o.Ref = &RefCheck{Head: b.Commit.SHA}
	}
	if o.Verification == nil && env.NeedsVerification(b) {
		o.Verification = &RefVerification{Result: Verified, Head: b.Commit.SHA}
	}
	plan, _ = env.Job(plan.ID)
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: plan.Ref(plan.Attempts[len(plan.Attempts)-1]), Outcome: o}})
}

// planAsking plans a new build whose files ask for all actions of the events.
func (env trustEnv) planAsking(add Command, events string, jobs ...pipeline.Job) *Build {
	env.t.Helper()
	id := env.must(add).Build
	env.finishPlan(id, Outcome{Plan: planAskingFor(events, jobs...)})
	b, _ := env.Build(id)
	return b
}

func planAskingFor(events string, jobs ...pipeline.Job) *pipeline.Pipeline {
	plan := &pipeline.Pipeline{Jobs: jobs}
	for event := range strings.FieldsSeq(events) {
		plan.Subscriptions = append(plan.Subscriptions, activity.Subscription{Event: event})
	}
	return plan
}

// activityOf returns the command for a writer's webhook with a new ID.
func (env trustEnv) activityOf(event Event, action string, changes ...func(*Commit)) Command {
	return request(event, "", func(add *AddBuild) {
		c := &add.Commit
		c.SHA, c.Action, c.Activity = "", action, &activity.Activity{ID: fmt.Sprint(env.Index()), Writer: true}
		switch event {
		case EventPullRequest:
			c.SHA, c.Ref, c.PullRequest = "a", pullRef, 1
		case activity.Release:
			c.Ref = "refs/tags/v1"
		}
		for _, change := range changes {
			change(c)
		}
	})
}

func openPull(fork bool) Command {
	return request(EventPullRequest, pullRef, func(a *AddBuild) { a.Commit.PullRequest, a.Commit.Fork = 1, fork })
}

func (env trustEnv) newest() *Build { return slices.Collect(env.Builds(0))[0] }

func TestActivityNeedsASubscription(t *testing.T) {
	env := newGrantEnv(t)
	comment := env.activityOf(activity.IssueComment, "created")
	env.planAsking(request(EventPush, topicRef, nil), "issue_comment", runsTests)
	env.planAsking(openPull(false), "issue_comment pull_request", runsTests)
	env.want(activity.ErrIgnored, comment)
	env.must(env.activityOf(EventPullRequest, activity.Labeled))
	env.want(activity.ErrIgnored, env.activityOf(EventPullRequest, activity.Labeled, func(c *Commit) { c.Ref = "refs/pull/2/head" }))

	env.planAsking(pushOfCommit("", "a"), "issue_comment", runsTests)
	first := env.must(comment)
	if again := env.must(comment); !again.Known || again.Build != first.Build || env.newest().Commit.Ref != mainRef {
		t.Errorf("the redelivery of %+v gave %+v", first, again)
	}
	if other := env.must(env.activityOf(activity.IssueComment, "created")); other.Known {
		t.Error("a second comment counts as a redelivery")
	}
	env.planAsking(pushOfCommit("a", "b"), "", runsTests)
	env.want(activity.ErrIgnored, env.activityOf(activity.IssueComment, "created"))
}

func TestReleaseBuildsItsTag(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.planAsking(pushOfCommit("", "a"), "release", runsTests)
	before := env.notifications.Len()
	id, plan := env.must(env.activityOf(activity.Release, "published")).Build, &pipeline.Pipeline{Jobs: []pipeline.Job{runsTests}}
	env.finishPlan(id, Outcome{Plan: plan, Ref: &RefCheck{Head: "tagged"}})
	env.finishPlan(id, Outcome{Plan: plan})
	env.run(JobID{Build: id, Seq: 1}, Failed)
	if b := env.newest(); b.Commit.SHA != "tagged" || b.Verification != Verified || env.notifications.Len() != before {
		t.Errorf("the build is %+v, and has sent %d statuses", b, env.notifications.Len()-before)
	}
}

func TestReleaseBeforeTheFirstBuild(t *testing.T) {
	env := newGrantEnv(t)
	env.must(openPull(false)) // creates the repository
	if r := env.do(env.activityOf(activity.IssueComment, "created")); r.Err == nil || !strings.Contains(r.Err.Error(), "narwhal start") {
		t.Errorf("the result of a comment is %v", r.Err)
	}

	id, plan := env.must(env.activityOf(activity.Release, "published")).Build, &pipeline.Pipeline{Jobs: []pipeline.Job{runsTests}}
	env.finishPlan(id, Outcome{Plan: plan, Ref: &RefCheck{Head: "tagged"}})
	env.finishPlan(id, Outcome{Plan: plan})
	if b := env.newest(); b.Commit.SHA != "tagged" || b.Jobs != 2 {
		t.Errorf("the build is %+v", b)
	}

	env.planAsking(pushOfCommit("", "a"), "", runsTests)
	env.want(activity.ErrIgnored, env.activityOf(activity.Release, "published"))
}

func TestTrustOfAComment(t *testing.T) {
	env := newGrantEnv(t)
	env.must(setKey(env.restriction("protected")))
	env.planAsking(pushOfCommit("", "a"), "issue_comment", runsTests)
	outsider := func(c *Commit) { c.Activity.Writer = false }
	env.want(activity.ErrIgnored, env.activityOf(activity.IssueComment, "created", outsider))
	env.configure("acme/api", BuildForksSetting, "true", "acme/api")
	for level, add := range map[TrustLevel]Command{
		TrustFork:      env.activityOf(activity.IssueComment, "edited", outsider),
		TrustProtected: env.activityOf(activity.IssueComment, "created"),
	} {
		b := env.planAsking(add, "", usesKey)
		for _, b := range []*Build{b, env.planAsking(env.retry(b, nil), "", usesKey)} {
			_, j := env.first(b.ID)
			g := env.JobGrant(b, j)
			if g.Level != string(level) || (len(g.Secrets) > 0) != (level == TrustProtected) || g.CacheScopes[0] == mainRef {
				t.Errorf("want the level %s, got %+v", level, g)
			}
		}
	}
}

func TestActivityCancelsNoPullRequest(t *testing.T) {
	grouped := pipeline.Job{Name: "test", Concurrency: &pipeline.Concurrency{Group: "g", Limit: 1, CancelInProgress: true}}
	for _, job := range []pipeline.Job{grouped, workflowJob("ci/test", inRunGroup("g", true))} {
		env := newGrantEnv(t)
		env.planAsking(openPull(false), "pull_request", job)
		env.planAsking(env.activityOf(EventPullRequest, activity.Labeled), "", job)
		env.planAsking(env.activityOf(EventPullRequest, activity.Labeled), "", job)
		env.wantJobs(1, Queued)
		env.wantJobs(2, Canceled)
	}
}

func TestStatusesOfAnActivity(t *testing.T) {
	skipped := func(j *pipeline.Job) { j.Skip = "if" }
	for name, tt := range map[string]struct {
		job  pipeline.Job
		want Status
	}{
		"the same job passes":       {workflowJob("ci/test"), Passed},
		"the same job is skipped":   {workflowJob("ci/test", skipped), Failed},
		"another job with its name": {workflowJob("labels/test"), Failed},
	} {
		env, _ := newStatusEnv(t)
		env.planAsking(openPull(false), "pull_request", workflowJob("ci/test"))
		env.run(JobID{Build: 1, Seq: 1}, Failed)
		env.planAsking(env.activityOf(EventPullRequest, activity.Labeled), "", workflowJob("ci/other"), tt.job)
		env.run(JobID{Build: 2, Seq: 1}, Passed)
		if tt.job.Skip == "" {
			env.run(JobID{Build: 2, Seq: 2}, Passed)
		}
		builds := make(map[Event]Status)
		for n := range values(env.notifications) {
			if n.Job == nil {
				builds[n.Build.Commit.StatusEvent()] = n.Build.Result()
			}
		}
		if got := env.workflowStatuses()["test"]; got != tt.want || builds[EventPullRequest] != tt.want || len(builds) != 2 {
			t.Errorf("%s: the job's status is %s, want %s; those of the builds are %v", name, got, tt.want, builds)
		}
	}
}

func TestActivityOfAForkSharesItsApproval(t *testing.T) {
	env := newGrantEnv(t)
	env.configure("acme/api", BuildForksSetting, ApproveForks, "acme/api")
	env.planAsking(pushOfCommit("", "m"), "pull_request", runsTests)
	label := func() *Build {
		env.must(env.activityOf(EventPullRequest, activity.Labeled, func(c *Commit) { c.Fork = true }))
		return env.newest()
	}
	id := env.must(openPull(true)).Build
	for range maxUnapprovedPerRef + 1 {
		if !label().AwaitsForkApproval() {
			t.Fatal("a label runs a commit that is not approved")
		}
	}
	env.must(Command{DecideJob: &DecideJob{Job: JobID{Build: id}, Approve: true, By: "ann"}})
	env.finishPlan(id, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{runsTests}}})
	if b := label(); b.ApprovedBy != "ann" {
		t.Errorf("the approved commit needs another approval: %+v", b)
	}
}

func TestClosedPullRequestKeepsItsLevelWithoutItsBranch(t *testing.T) {
	env := newGrantEnv(t)
	env.planAsking(openPull(false), "pull_request", runsTests)
	env.run(JobID{Build: env.newest().ID, Seq: 1}, Passed)
	id := env.must(env.activityOf(EventPullRequest, activity.Closed)).Build
	env.finishPlan(id, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{runsTests}}, Verification: notOnRef})
	if env.wantJobs(id, Queued); env.Trust(env.newest()) != TrustRepository {
		t.Errorf("the level is %s", env.Trust(env.newest()))
	}
}

func TestWorkflowRunHasAtMostTheLevelOfItsCause(t *testing.T) {
	for level, add := range map[TrustLevel]Command{
		TrustProtected: pushOfCommit("m", "a"), TrustRepository: request(EventPush, topicRef, nil), TrustFork: openPull(true),
	} {
		env := newGrantEnv(t)
		env.planAsking(pushOfCommit("", "m"), "workflow_run", skipsTests)
		add.AddBuild.Commit.Pusher = "bob"
		cause := env.planAsking(add, "workflow_run", workflowJob("ci/a"), workflowJob("ci/b"), workflowJob("slow/a"))
		env.run(JobID{Build: cause.ID, Seq: 1}, Failed)
		end := Command{FinishAttempt: &FinishAttempt{Ref: env.start(JobID{Build: cause.ID, Seq: 2}), Outcome: Outcome{Status: Passed}}}
		env.must(end)
		env.must(end) // a node repeats its report to a new leader
		if a := env.newest().Commit.Activity; env.BuildCount() != 3 || a.Subject() != "CI" || a.Run.Conclusion != activity.Failure {
			t.Fatalf("%d builds, the last for %+v", env.BuildCount(), a)
		}
		if actor := env.newest().Commit.Pusher; actor != "bob" {
			t.Errorf("the actor is %q", actor)
		}
		env.finishPlan(3, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{runsTests}}})
		if g := env.JobGrant(env.first(3)); g.Level != string(level) || level != TrustProtected && g.CacheScopes[0] == mainRef {
			t.Errorf("want the level %s, got %+v", level, g)
		}
	}
}

func TestChainOfWorkflowRunsEnds(t *testing.T) {
	for names, want := range map[string]int{"a b c d e": 1 + maxRunChain, "a b a c d": 3} {
		env := newGrantEnv(t)
		for i, name := range strings.Fields(names) {
			job, id := workflowJob(name+"/test"), BuildID(i+1)
			if i == 0 {
				env.planAsking(pushOfCommit("", "a"), "workflow_run", job)
			} else if env.BuildCount() > i {
				env.finishPlan(id, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}}})
			} else {
				break
			}
			env.run(JobID{Build: id, Seq: 1}, Passed)
		}
		if env.BuildCount() != want {
			t.Errorf("%s: %d builds, want %d", names, env.BuildCount(), want)
		}
	}
}

func TestRetryRepeatsOnlyTheRunsThatItChanges(t *testing.T) {
	env := newGrantEnv(t)
	b := env.planAsking(pushOfCommit("", "a"), "workflow_run",
		workflowJob("good/a"), workflowJob("good/b", func(j *pipeline.Job) { j.Skip = "if" }), workflowJob("bad/a"))
	env.run(JobID{Build: 1, Seq: 1}, Passed)
	env.run(JobID{Build: 1, Seq: 3}, Failed)
	retry := env.must(env.retry(b, func(a *AddBuild) { a.Failed = true })).Build
	env.run(JobID{Build: retry, Seq: 3}, Passed)
	if a := env.newest().Commit.Activity; env.BuildCount() != 5 || a.Subject() != "BAD" || a.Run.Conclusion != activity.Success {
		t.Errorf("%d builds, the last for %+v", env.BuildCount(), a)
	}
}

func TestWorkflowRunAfterAChosenCommitCountsAsManual(t *testing.T) {
	for want, add := range map[Event]Command{
		activity.WorkflowRun: pushOfCommit("m", "a"),
		EventManual:          request(EventPush, mainRef, func(a *AddBuild) { a.Commit.Unverified, a.By = true, "bob" }),
	} {
		env := newGrantEnv(t)
		env.planAsking(pushOfCommit("", "m"), "workflow_run", skipsTests)
		id := env.must(add).Build
		plan := &pipeline.Pipeline{Jobs: []pipeline.Job{runsTests}, Subscriptions: activity.Subscriptions{{Event: activity.WorkflowRun}}}
		o := Outcome{Plan: plan}
		if want == EventManual {
			o.Verification = behindHead
		}
		env.finishPlan(id, o)
		env.run(JobID{Build: id, Seq: 1}, Passed)
		b := env.newest()
		if b.Commit.Event != activity.WorkflowRun || b.TrustedEvent() != want || slices.Contains(b.StartedBy, "bob") != (want == EventManual) {
			t.Errorf("the %s build counts as %s, want %s; it was started by %q", b.Commit.Event, b.TrustedEvent(), want, b.StartedBy)
		}
	}
}

// The slower run is of the parent of the head "ab". Its build has a job of its own, so only the deployment is refused.
func TestWorkflowRunOfAnOlderCommitNeedsARollback(t *testing.T) {
	env := newRollbackEnv(t, StateVersion)
	older := env.planAsking(pushOfCommit("", "a"), "workflow_run", runsTests)
	newer := env.planAsking(pushOfCommit("a", "ab"), "workflow_run", runsTests)
	follow := func(cause *Build, jobs ...pipeline.Job) JobID {
		env.run(JobID{Build: cause.ID, Seq: 1}, Passed)
		return JobID{Build: env.planFollower(linearBranch{"a", "ab"}, jobs...).ID, Seq: 1}
	}
	env.run(follow(newer, deploys), Passed)
	late := follow(older, deploys, pipeline.Job{Name: "report"})
	env.wantRefused(late, "ab")
	if message := env.job(late).Message; !strings.Contains(message, "commit a is older than ab") {
		t.Errorf("the message is %q", message)
	}
	env.want(ErrRollback, env.retryJob(late, false))
	env.run(JobID{Build: env.must(env.retryJob(late, true)).Build, Seq: 1}, Passed)
}

// A replay builds today's head, which the comment's author has not seen.
func TestReplayedCommentCountsAsManual(t *testing.T) {
	env := newGrantEnv(t)
	env.planAsking(pushOfCommit("", "a"), "issue_comment", runsTests)
	replay := env.activityOf(activity.IssueComment, "created")
	replay.AddBuild.Key, replay.AddBuild.By = "replay:1", "bob"
	if got := env.planAsking(replay, "", runsTests).TrustedEvent(); got != EventManual {
		t.Errorf("the build counts as %s", got)
	}
}

func TestCommentKeepsThePusherOfItsCommit(t *testing.T) {
	env := newGrantEnv(t)
	push := pushOfCommit("", "a")
	push.AddBuild.Commit.Pusher = "bob"
	env.planAsking(push, "issue_comment", runsTests)
	id := env.must(env.activityOf(activity.IssueComment, "created", func(c *Commit) { c.Pusher = "alice" })).Build
	env.finishPlan(id, Outcome{Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{runsTests}}, History: new(CommitHistory)})
	if b := env.newest(); b.Commit.Pusher != "alice" || !slices.Contains(b.StartedBy, "bob") {
		t.Errorf("the sender is %q, and the other users are %q", b.Commit.Pusher, b.StartedBy)
	}
}

func TestLabelOfAClosedPullRequestSendsNoStatus(t *testing.T) {
	env, _ := newStatusEnv(t)
	env.planAsking(openPull(false), "pull_request", skipsTests)
	b := env.planAsking(env.activityOf(EventPullRequest, activity.Labeled, func(c *Commit) { c.Activity.Closed = true }), "", runsTests)
	env.run(JobID{Build: b.ID, Seq: 1}, Failed)
	for n := range values(env.notifications) {
		if n.Build.ID == b.ID {
			t.Error("the label has sent a status")
		}
	}
}
