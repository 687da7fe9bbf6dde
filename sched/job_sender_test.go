package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

func TestChainOfPushesWithStoredTokenEnds(t *testing.T) {
	// The token is ann's. u is her own push, j that of the newest job, and b that job's push to a new branch. A dot ends
	// the oldest job. ! follows a push that is stopped.
	for name, history := range map[string]string{
		"a job always pushes":           "uj.j.j.j!",
		"jobs end long after the push":  "ujjj.j!",
		"a user pushes during builds":   "uuuuuu",
		"a user pushes after a job":     "uj.uuuuu",
		"a user starts a new chain":     "uj.j.j..uj.j.j.j!",
		"a branch's loop is not main's": "ub.b.b.j",
	} {
		r := newAppRepo(t)
		token := fsm.Secret{Repo: "acme/api", Name: credential.ForgeTokenName, Sealed: []byte("token"), By: "ann"}
		r.apply(fsm.Command{SetSecret: &fsm.SetSecret{Secret: token}})
		created := make(map[fsm.AttemptRef][]string)

		for i, event := range history {
			c := fsm.Commit{
				Repo: "acme/api", CloneURL: appRepoURL, SHA: fmt.Sprintf("%040d", i+1),
				Ref: "refs/heads/main", Event: fsm.EventPush, Pusher: "ann", Author: "ann",
			}
			if event == 'b' {
				c.Ref = fmt.Sprint("refs/heads/topic", i)
			}
			if event == 'j' || event == 'b' {
				c.Author = "job"
				created[r.running[len(r.running)-1]] = []string{c.SHA}
			}

			loops := false
			if event == '.' {
				outcome := fsm.Outcome{Status: fsm.Passed, Commits: created[r.running[0]]}
				r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: r.running[0], Outcome: outcome}})
				r.running = r.running[1:]
			} else {
				loops = r.pushCommit(c)
			}

			if loops != (history[i+1:] == "!") {
				t.Fatalf("%s: after %s, loops = %t", name, history[:i+1], loops)
			}
			if loops {
				checkOtherRefsRun(t, r, c)
			}
		}
	}
}

// checkOtherRefsRun checks that a user can still tag the commit of a stopped push, or start a branch at it.
func checkOtherRefsRun(t *testing.T, r *appRepo, c fsm.Commit) {
	t.Helper()
	creator := r.running[len(r.running)-1]
	r.finish(creator, c.SHA)
	for _, other := range r.running[:len(r.running)-1] {
		r.finish(other)
	}

	r.elapsed += slowWebhookDelay
	branch, tag := c, c
	branch.Ref = "refs/heads/fix"
	tag.Ref = "refs/tags/v1"
	tag.Event = fsm.EventTag
	if r.pushCommit(branch) || r.pushCommit(tag) {
		t.Error("another ref at the commit was stopped")
	}
}

func (r *appRepo) finish(ref fsm.AttemptRef, commits ...string) {
	r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: fsm.Outcome{Status: fsm.Passed, Commits: commits}}})
}

// senderCase is an event while a workflow's job of ann's push is running.
type senderCase struct {
	account     string // of the stored token; "app" stands for an App's token
	permissions string // the job's level for contents, if it has permissions
	step        string // the job's step, as JSON
	event       string // "git" is the job's commit, and "commit" any other; "tag" is of the build's commit
	login       string // empty for a poll
	want        string
}

func TestSenderOfAnEvent(t *testing.T) {
	const (
		withPAT     = `{"uses":"actions/checkout@v6","with":{"token":"${{ secrets.PAT }}"}}`
		withCodecov = `{"uses":"codecov/codecov-action@v5","with":{"token":"${{ secrets.CODECOV }}"},` +
			`"env":{"GH_TOKEN":"${{ secrets.GITHUB_TOKEN }}"}}`
		runsScript   = `{"run":"./release.sh","env":{"GH_TOKEN":"${{ github.token }}"}}`
		commitsByAPI = `{"uses":"acme/signed-commit@v1"}`
		pushesTag    = `{"run":"git tag v1; git push --tags"}`
		pushesImage  = `{"uses":"docker/build-push-action@v6"},{"uses":"wagoid/commitlint-github-action@v6"}`
		releasesTags = `{"if":"startsWith(github.ref, 'refs/tags/')","uses":"softprops/action-gh-release@v2"}`
		// This one ends the list of steps.
		withRenamed = `{"uses":"actions/checkout@v6","with":{"token":"${{ secrets.push }}"}}],` +
			`"secrets":[{"values":{"PUSH":"${{ secrets.GITHUB_TOKEN }}"}}`
	)
	for name, c := range map[string]senderCase{
		"a commit with a person's token":   {"ann", "write", "", "git", "ann", "wait skip"},
		"a commit without permissions":     {"ann", "", "", "git", "ann", "wait skip"},
		"a commit of an unknown account":   {"", "write", "", "git", "ann", "wait skip"},
		"a commit that a poll finds":       {"", "", "", "git", "", "wait skip"},
		"an App's commit in a poll":        {"app", "write", "", "git", "", "wait skip"},
		"a commit through the API":         {"bot", "write", "", "commit", "bot", "wait skip"},
		"a tag through the API":            {"bot", "write", "", "tag", "bot", "skip"},
		"a token for another service":      {"bot", "write", withCodecov, "git", "bot", "wait skip"},
		"a token under another name":       {"bot", "write", withPAT, "git", "bot", "run"},
		"a job that only reads":            {"bot", "read", "", "git", "bot", "run"},
		"another person's commit":          {"ann", "write", "", "commit", "bob", "run"},
		"another person's tag":             {"bot", "write", "", "tag", "bob", "run"},
		"a person's commit with an App":    {"app", "write", "", "commit", "ann", "run"},
		"a person's commit in a poll":      {"app", "write", "", "commit", "", "wait run"},
		"the owner's commit during tests":  {"ann", "", "", "commit", "ann", "run"},
		"the owner's or a script's tag":    {"ann", "", "", "tag", "ann", "hold"},
		"the owner's or the job's commit":  {"ann", "write", "", "commit", "ann", "wait hold"},
		"the owner's or the job's tag":     {"ann", "write", "", "tag", "ann", "refuse"},
		"a bot's tag without permissions":  {"bot", "", "", "tag", "bot", "refuse"},
		"an App's or a person's tag, poll": {"app", "write", "", "tag", "", "refuse"},

		"the owner's first commit":          {"abbott", "write", "", "commit", "abbott", "wait hold"},
		"the owner's first, during tests":   {"abbott", "", "", "commit", "abbott", "run"},
		"the API's commit in a poll":        {"", "write", commitsByAPI, "commit", "", "wait hold"},
		"the API's commit, unknown account": {"", "write", commitsByAPI, "commit", "ann", "wait hold"},
		"the App's API commit in a poll":    {"app", "write", commitsByAPI, "commit", "", "wait hold-of-ci[bot]"},
		"a tag without permissions":         {"ann", "", pushesTag, "tag", "ann", "refuse"},
		"a bot's script that tags":          {"ci-bot", "", pushesTag, "tag", "ci-bot", "skip"},
		"the owner's tag during an image":   {"ann", "", pushesImage, "tag", "ann", "hold"},
		"the owner's tag for a release":     {"ann", "", releasesTags, "tag", "ann", "hold"},
		"a caller that renames the token":   {"bot", "write", withRenamed, "git", "bot", "wait skip"},

		"a script's or the owner's commit": {"ann", "", runsScript, "commit", "ann", "hold"},
		"a script's or the owner's tag":    {"ann", "", runsScript, "tag", "ann", "hold"},
		"another's commit during a script": {"ann", "", runsScript, "commit", "bob", "run"},
		"a script that only reads":         {"ann", "read", runsScript, "commit", "ann", "run"},
	} {
		r := newSenderRepo(t, c.account)
		first := c.commit(1)
		first.Pusher = "ann"
		job := r.startWorkflow(c, r.addPush(first, false))

		next := c.commit(2)
		var created []string
		switch c.event {
		case "git":
			next.Author = "github-actions[bot]"
			created = []string{next.SHA}
		case "tag":
			next.SHA = first.SHA
			next.Ref = "refs/tags/v1"
			next.Event = fsm.EventTag
		}
		id := r.addPush(next, c.login == "")

		var got []string
		if plan, _ := r.state.Job(id); orderWait(r.state, plan) != "" {
			got = append(got, "wait")
			r.finish(job, created...)
		}

		switch run := Work(r.state, r.assign(id)).Workflow.Run; {
		case run.SentByApp:
			got = append(got, "skip")
		case run.DoubtedAuthor != "":
			got = append(got, "hold-of-"+run.DoubtedAuthor)
		case run.DoubtIfDeploys:
			got = append(got, "hold")
		case run.Doubt != "" || run.Loops:
			got = append(got, "refuse")
		default:
			got = append(got, "run")
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %s", name, got, c.want)
		}
	}
}

// The job of a release pushes a changelog to the default branch, which is more trusted than the tag.
func TestPushOfALessTrustedJob(t *testing.T) {
	for name, c := range map[string]senderCase{
		"the job's commit":         {"ci-bot", "write", "", "git", "ci-bot", "wait skip"},
		"another of the bot":       {"ci-bot", "write", "", "commit", "ci-bot", "wait run"},
		"a person's push of it":    {"ci-bot", "write", "", "git", "ann", "run"},
		"the token's owner":        {"ann", "write", "", "commit", "ann", "wait run"},
		"the owner during tests":   {"ann", "", "", "commit", "ann", "run"},
		"a person's token":         {"ann", "write", "", "git", "ann", "wait skip"},
		"an unknown account":       {"", "write", "", "git", "ann", "wait hold"},
		"a commit through the API": {"ann", "write", `{"uses":"acme/signed-commit@v1"}`, "commit", "ann", "wait hold"},
	} {
		r := newSenderRepo(t, c.account)
		tag := c.commit(1)
		tag.Ref = "refs/tags/v1"
		tag.Event = fsm.EventTag
		tag.Pusher = "bob"
		job := r.startWorkflow(c, r.addPush(tag, false))

		var created []string
		if c.event == "git" {
			created = []string{c.commit(2).SHA}
		}
		id := r.addPush(c.commit(2), false)

		var got string
		if plan, _ := r.state.Job(id); orderWait(r.state, plan) != "" {
			got = "wait "
		}
		r.finish(job, created...)

		switch run := Work(r.state, r.assign(id)).Workflow.Run; {
		case run.SentByApp:
			got += "skip"
		case run.Doubt == "":
			got += "run"
		case run.DoubtIfDeploys:
			got += "hold"
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %s", name, got, c.want)
		}
	}
}

// Ann merges a pull request while a job of another branch has her token.
func TestLinterOfABranchDoesNotHoldAMerge(t *testing.T) {
	const lints = `{"uses":"acme/lint@v1","with":{"github-token":"${{ secrets.GITHUB_TOKEN }}"}}`
	for name, c := range map[string]senderCase{
		"a linter":           {"ann", "", lints, "commit", "ann", "run"},
		"write permissions":  {"ann", "write", lints, "commit", "ann", "hold"},
		"a bot's push":       {"ci-bot", "", lints, "commit", "ci-bot", "hold"},
		"its commit, polled": {"", "", lints, "git", "", "hold"},
	} {
		r := newSenderRepo(t, c.account)
		job := r.startWorkflow(c, r.addPush(c.branchCommit(1), false))
		id := r.addPush(c.commit(2), false)

		var created []string
		if c.event == "git" {
			created = []string{c.commit(2).SHA}
		}
		r.finish(job, created...)

		if run := Work(r.state, r.assign(id)).Workflow.Run; run.SentByApp || (run.Doubt != "") != (c.want == "hold") {
			t.Errorf("%s: got %+v, want %s", name, run, c.want)
		}
	}
}

func TestWhyNamesADoubtedSender(t *testing.T) {
	for _, tt := range []struct{ doubted, inherited bool }{{true, false}, {true, true}, {false, true}} {
		c := senderCase{account: "ann", login: "ann"}
		r := newSenderRepo(t, c.account)
		plan := r.assign(r.addPush(c.commit(1), false))

		job := pipeline.Job{
			Name: "publish", When: pipeline.When{Manual: true}, Inherited: tt.inherited, Doubted: tt.doubted,
			Workflow: &jobspec.Spec{File: ".github/workflows/release.yml", Key: "publish", RunsIf: jobspec.Succeeded},
		}
		o := fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}}}
		r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: plan, Outcome: o}})

		held, _ := r.state.Job(fsm.JobID{Build: plan.Job.Build, Seq: 1})
		got := Why(r.state, nil, time.Time{}, held)[0][0].Message
		if strings.Contains(got, credential.ForgeTokenName) != tt.doubted || strings.Contains(got, "branch") != tt.inherited {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}

// A job can report any commit as its own.
func TestBranchWithoutTheTokenCannotStopABotsPush(t *testing.T) {
	c := senderCase{account: "ci-bot", permissions: "write", login: "ci-bot"}
	r := newSenderRepo(t, c.account)
	r.apply(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{
		Repo: "acme/api", Name: credential.ForgeTokenName, Sealed: []byte("token"), By: "admin",
		Restriction: &fsm.Restriction{Refs: []string{"refs/heads/main"}},
	}}})
	job := r.startWorkflow(c, r.addPush(c.branchCommit(1), false))

	id := r.addPush(c.commit(2), false)
	if plan, _ := r.state.Job(id); orderWait(r.state, plan) != "" {
		t.Error("the push waits for the branch's job")
	}

	r.finish(job, c.commit(2).SHA)
	if Work(r.state, r.assign(id)).Workflow.Run.SentByApp {
		t.Error("the push starts no workflow")
	}
}

func TestPolledPushDoesNotWaitForTheTestsOfABranch(t *testing.T) {
	var c senderCase
	r := newSenderRepo(t, c.account)
	r.startWorkflow(c, r.addPush(c.branchCommit(1), true))

	if plan, _ := r.state.Job(r.addPush(c.commit(2), true)); orderWait(r.state, plan) != "" {
		t.Error("the push waits for the branch's job")
	}
}

func TestBranchCannotRepeatTheWorkflowsOfAProtectedJob(t *testing.T) {
	c := senderCase{account: "ci-bot", permissions: "write", login: "ci-bot"}
	r := newSenderRepo(t, c.account)
	created := c.commit(3)
	r.finish(r.startWorkflow(c, r.addPush(c.commit(1), false)), created.SHA)
	r.finish(r.startWorkflow(senderCase{permissions: "read"}, r.addPush(c.branchCommit(2), false)), created.SHA)

	if !Work(r.state, r.assign(r.addPush(created, false))).Workflow.Run.SentByApp {
		t.Error("the job's commit starts workflows")
	}
}

func (c senderCase) branchCommit(n int) fsm.Commit {
	commit := c.commit(n)
	commit.Ref = "refs/heads/topic"
	commit.Pusher = "bob"
	return commit
}

// Forgejo sends the webhook of a pull request from a queue, which can be long after the push.
func TestLateWebhookOfAPullRequest(t *testing.T) {
	for action, want := range map[string]bool{activity.Synchronize: true, activity.Opened: false} {
		c := senderCase{account: "ci-bot", permissions: "write", login: "ci-bot"}
		r := newSenderRepo(t, c.account)
		first, pull := c.commit(1), c.commit(2)
		first.Pusher = "ann"
		r.finish(r.startWorkflow(c, r.addPush(first, false)), pull.SHA)

		r.elapsed += 2 * slowWebhookDelay
		pull.Event = fsm.EventPullRequest
		pull.Action = action
		pull.Ref = "refs/pull/1/head"
		pull.PullRequest = 1
		if got := Work(r.state, r.assign(r.addPush(pull, false))).Workflow.Run.SentByApp; got != want {
			t.Errorf("%s: sent by a job = %t", action, got)
		}
	}
}

func TestChainOfUnreportedCommitsEnds(t *testing.T) {
	c := senderCase{account: "ann", login: "ann"}
	r := newSenderRepo(t, c.account)
	for n := range maxUnsureChain + 1 {
		r.finish(r.startWorkflow(c, r.addPush(c.commit(n), false)))
	}

	if !Work(r.state, r.assign(r.addPush(c.commit(100), false))).Workflow.Run.Loops {
		t.Error("the chain continues")
	}
}

func TestOverlappingPushesOfOneSender(t *testing.T) {
	const withToken = `{"run":"make","env":{"GH_TOKEN":"${{ github.token }}"}}`
	for name, tt := range map[string]struct {
		senderCase
		allowed int
	}{
		"jobs that only read":           {senderCase{account: "ann", login: "ann", permissions: "read", step: withToken}, 2 * maxUnsureChain},
		"an App's jobs that read, poll": {senderCase{account: "app"}, 2 * maxUnsureChain},
		"a script that has the token":   {senderCase{account: "ann", login: "ann", step: withToken}, maxUnsureChain + 1},
	} {
		r := newSenderRepo(t, tt.account)
		for n := range 2 * maxUnsureChain {
			c := tt.commit(n)
			c.Message = "fix " + strings.Repeat("x", n)
			plan := r.assign(r.addPush(c, tt.login == ""))
			run := Work(r.state, plan).Workflow.Run
			isRefused := run.Loops || run.Repeats || run.Doubt != "" && !run.DoubtIfDeploys
			if isRefused != (n == tt.allowed) {
				t.Errorf("%s: push %d: refused = %t", name, n, isRefused)
			}
			if isRefused {
				break
			}
			r.finish(r.finishPlan(tt.senderCase, plan))
		}
	}
}

func TestLoopThroughTheAPIEnds(t *testing.T) {
	const script = `{"run":"./release.sh","env":{"GH_TOKEN":"${{ github.token }}"}}`
	for _, c := range []senderCase{
		{account: "ann", login: "ann", step: script},
		{account: "ann", login: "ann", step: script, permissions: "write"},
	} {
		r := newSenderRepo(t, c.account)
		for n, message := range []string{"Add a page", "Release v1.9 (3fa2)", "Release v1.10 (c07e)"} {
			commit := c.commit(n)
			commit.Message = message
			plan := r.assign(r.addPush(commit, false))
			if got := Work(r.state, plan).Workflow.Run.Repeats; got != (n == 2) {
				t.Errorf("permissions %q, %s: repeats = %t", c.permissions, message, got)
			}
			r.finish(r.finishPlan(c, plan))
		}
	}
}

// Without permissions, a job that writes through a script file or an unknown action looks like a test.
func TestJobThatMayHaveCausedAnEventIsInDoubt(t *testing.T) {
	release := []string{".github/workflows/release.yml#release"}

	c := senderCase{account: "ann", login: "ann", step: `{"run":"./release.sh"}`}
	r := newSenderRepo(t, c.account)
	tag := c.commit(1)
	r.startWorkflow(c, r.addPush(tag, false))
	tag.Event = fsm.EventTag
	tag.Ref = "refs/tags/v1"
	if run := Work(r.state, r.assign(r.addPush(tag, false))).Workflow.Run; !slices.Equal(run.DoubtedJobs, release) {
		t.Errorf("a script's tag: got %+v", run)
	}

	c.step = `{"uses":"acme/stamp@v1"}`
	r = newSenderRepo(t, c.account)
	for n, message := range []string{"Add a page", "Fix a link", "Stamp 41", "Stamp 42"} {
		commit := c.commit(n)
		commit.Message = message
		plan := r.assign(r.addPush(commit, false))
		if run := Work(r.state, plan).Workflow.Run; slices.Equal(run.DoubtedJobs, release) != (n == 3) {
			t.Errorf("%s: got %+v", message, run)
		}
		r.finish(r.finishPlan(c, plan))
	}
}

// A user may push the tags v1.2 and v1 while the commit is tested.
func TestSecondTagOfACommitIsNoRepetition(t *testing.T) {
	c := senderCase{account: "ann", login: "ann"}
	r := newSenderRepo(t, c.account)
	commit := c.commit(1)
	commit.Message = "Add a page"
	r.startWorkflow(c, r.addPush(commit, false))

	commit.Event = fsm.EventTag
	for _, tag := range []string{"v1.2", "v1"} {
		commit.Ref = "refs/tags/" + tag
		plan := r.assign(r.addPush(commit, false))
		if run := Work(r.state, plan).Workflow.Run; run.Repeats || run.Doubt != "" && !run.DoubtIfDeploys {
			t.Fatalf("%s is refused", tag)
		}
		r.finishPlan(c, plan)
	}
}

func TestFollowUpPlanInheritsTheDoubt(t *testing.T) {
	for _, marked := range []bool{false, true} {
		c := senderCase{account: "ann", login: "ann"}
		r := newSenderRepo(t, c.account)
		plan := r.assign(r.addPush(c.commit(1), false))

		placeholder := pipeline.Job{
			Name: "publish", Deferred: &pipeline.Deferred{Job: "publish"}, Doubted: marked,
			Workflow: &jobspec.Spec{File: ".github/workflows/release.yml", Key: "publish", RunsIf: jobspec.Succeeded},
		}
		o := fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{placeholder}}}
		r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: plan, Outcome: o}})

		run := Work(r.state, r.assign(fsm.JobID{Build: plan.Job.Build, Seq: 1})).Workflow.Run
		if (run.Doubt != "" && run.DoubtIfDeploys) != marked {
			t.Errorf("marked %t: got %+v", marked, run)
		}
	}
}

// The message of a pull request's build is its title.
func TestPushesToAPullRequestAreNoRepetitions(t *testing.T) {
	c := senderCase{account: "ann", login: "ann", step: `{"run":"make","env":{"GH_TOKEN":"${{ github.token }}"}}`}
	r := newSenderRepo(t, c.account)
	for n := range 3 {
		pull := c.commit(n)
		pull.Event = fsm.EventPullRequest
		pull.Action = activity.Synchronize
		pull.Ref = "refs/pull/1/head"
		pull.PullRequest = 1
		pull.Message = "Add a page"

		plan := r.assign(r.addPush(pull, false))
		if Work(r.state, plan).Workflow.Run.Repeats {
			t.Fatalf("push %d is refused", n+1)
		}
		r.finish(r.finishPlan(c, plan))
	}
}

// A late webhook makes the leader build the head of its ref, with that webhook's Pusher.
func TestHeadAfterALateWebhookOfAJob(t *testing.T) {
	c := senderCase{account: "app", permissions: "write", login: "ann"}
	r := newSenderRepo(t, c.account)
	job := r.startWorkflow(c, r.addPush(c.commit(1), false))

	late, head := c.commit(3), c.commit(4).SHA
	late.Pusher = "ci[bot]"
	late.Before = c.commit(2).SHA
	plan := r.assign(r.addPush(late, false))
	r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: plan, Outcome: fsm.Outcome{
		Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test"}}}, Ref: &fsm.RefCheck{Head: head},
	}}})
	r.finish(job, late.SHA)

	work := Work(r.state, r.assign(fsm.JobID{Build: plan.Job.Build + 1}))
	if work.Commit.SHA != head || work.Workflow.Run.SentByApp {
		t.Errorf("commit %s: sent by a job = %t", work.Commit.SHA, work.Workflow.Run.SentByApp)
	}
}

func TestPlanOfAPolledCommitGetsTheCommitsOfJobs(t *testing.T) {
	c := senderCase{account: "app", permissions: "write"}
	r := newSenderRepo(t, c.account)
	created := []string{c.commit(2).SHA, c.commit(3).SHA}
	r.finish(r.startWorkflow(c, r.addPush(c.commit(1), true)), created...)

	run := Work(r.state, r.assign(r.addPush(c.commit(3), true))).Workflow.Run
	if !run.SentByApp || !slices.Equal(run.JobCommits, created) || run.JobBase != c.commit(1).SHA {
		t.Errorf("got %+v", run)
	}
}

func newSenderRepo(t *testing.T, account string) *appRepo {
	r := newAppRepo(t)
	change := fsm.ChangeRepo{Name: "acme/api", By: "admin", Set: []fsm.SettingValue{
		{Name: "workflows", Value: "true"}, {Name: "poll", Value: "1m"},
	}}
	if account == "app" {
		change.Link = &fsm.ForgeLink{}
	}
	r.apply(fsm.Command{ChangeRepo: &change})

	token := fsm.Secret{Repo: "acme/api", Name: credential.ForgeTokenName, Sealed: []byte("token"), By: "admin"}
	r.apply(fsm.Command{SetSecret: &fsm.SetSecret{Secret: token}})
	return r
}

func (c senderCase) commit(n int) fsm.Commit {
	commit := fsm.Commit{
		Repo: "acme/api", CloneURL: appRepoURL, SHA: fmt.Sprintf("%040d", n), Ref: "refs/heads/main", Event: fsm.EventPush,
		Pusher: c.login, Author: c.login,
	}
	if c.account != "app" {
		commit.TokenAccount = c.account
	}
	return commit
}

// addPush returns the plan job of a new build.
func (r *appRepo) addPush(c fsm.Commit, missed bool) fsm.JobID {
	return fsm.JobID{Build: r.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c, Missed: missed}}).Build}
}

// startWorkflow plans a build with the job of c, and starts that.
func (r *appRepo) startWorkflow(c senderCase, plan fsm.JobID) fsm.AttemptRef {
	r.t.Helper()
	return r.finishPlan(c, r.assign(plan))
}

// finishPlan is startWorkflow for a plan that has started.
func (r *appRepo) finishPlan(c senderCase, ref fsm.AttemptRef) fsm.AttemptRef {
	r.t.Helper()
	job := pipeline.Job{Name: "release", Workflow: &jobspec.Spec{
		File: ".github/workflows/release.yml", Key: "release", RunsIf: jobspec.Succeeded,
		Program: `{"steps":[` + c.step + `]}`, Secrets: []string{credential.ForgeTokenName},
	}}
	if c.permissions != "" {
		job.Credentials = &credential.Spec{Permissions: credential.Permissions{"contents": credential.ParseLevel(c.permissions)}}
	}

	plan := ref.Job
	work := Work(r.state, ref)
	if work.Workflow.Run.Loops {
		r.t.Fatalf("build %d was stopped", plan.Build)
	}

	sha := work.Commit.SHA
	r.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: fsm.Outcome{
		Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{job}},
		Ref: &fsm.RefCheck{Head: sha}, Verification: &fsm.RefVerification{Result: fsm.Verified, Head: sha},
	}}})
	return r.assign(fsm.JobID{Build: plan.Build, Seq: 1})
}
