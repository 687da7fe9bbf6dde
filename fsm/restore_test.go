package fsm

import (
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/job/credential"
	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

func TestEachRestoreNeedsAConfirmation(t *testing.T) {
	epoch := func(n uint64) Command { return Command{RaiseEpoch: &RaiseEpoch{Epoch: n}} }
	upgrade := Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}}
	confirm := Command{ConfirmRestore: &ConfirmRestore{By: "ann"}}

	for name, c := range map[string]struct {
		commands []Command
		pending  bool
	}{
		"new cluster":                 {[]Command{upgrade, epoch(1)}, false},
		"restored before the upgrade": {[]Command{epoch(5), upgrade}, false},
		"restored":                    {[]Command{upgrade, epoch(5)}, true},
		"confirmed":                   {[]Command{upgrade, epoch(5), confirm, epoch(5)}, false},
		"restored again":              {[]Command{upgrade, epoch(5), confirm, epoch(6)}, true},
	} {
		env := newRepoEnv(t, stateversion.Outcomes)
		for _, command := range c.commands {
			env.must(command)
		}

		if got := env.UnconfirmedRestore(); (got != "") != c.pending {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestRestoresReuseNoRepoID(t *testing.T) {
	env := newRepoEnv(t, stateversion.SafeDefaults)
	backup, seen := env.State, make(map[RepoID]bool)

	for _, epoch := range []uint64{1, 1_800_000_000, 1_800_000_001} {
		env.State = backup
		env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: epoch}})
		env.must(Command{AddRepo: &AddRepo{Name: "acme/added", CloneURL: apiURL, By: "ann"}})
		env.must(pushOf("acme/api", apiURL, "a", RepoFacts{}))

		for r := range env.Repos() {
			if seen[r.ID] || r.ID >= 1<<53 {
				t.Errorf("in epoch %d, %s has the ID %d", epoch, r.Name, r.ID)
			}
			seen[r.ID] = true
		}
	}
}

func TestCopyRepeatsNoDeployment(t *testing.T) {
	for name, c := range map[string]struct {
		missed, confirmed bool
		want              Status
	}{
		"poll":           {missed: true, want: Held},
		"webhook":        {want: Queued},
		"confirmed poll": {missed: true, confirmed: true, want: Queued},
	} {
		env, forge := newStatusEnv(t)
		env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}})
		env.must(Command{SetEnvironment: &SetEnvironment{Repo: "acme/api", Name: "staging"}})
		env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})
		if c.confirmed {
			env.must(Command{ConfirmRestore: &ConfirmRestore{By: "ann"}})
		}

		push := request(EventPush, mainRef, func(a *AddBuild) { a.Missed = c.missed })
		_, j := env.plan(push, atHead, pipeline.Job{Name: "deploy", Environment: "staging"})
		statuses := slices.Collect(env.Notifications(forge))
		if j.Status != c.want || (len(statuses) == 0) != (c.want == Held) {
			t.Errorf("%s: the deployment is %s, with %d commit statuses; want %s", name, j.Status, len(statuses), c.want)
		}

		if c.want == Held {
			env.must(Command{DecideJob: &DecideJob{Job: j.ID, Approve: true, By: "ann"}})
		}
		env.run(j.ID, Passed)
		statuses = slices.Collect(env.Notifications(forge))
		if len(statuses) != 2 || statuses[0].Build.Status != Passed {
			t.Errorf("%s: got the statuses %+v, want a success of the build and of its job", name, statuses)
		}
	}
}

func TestRestoreRepeatsNoTag(t *testing.T) {
	for listed, want := range map[bool]Status{false: Held, true: Queued} {
		env, _ := newStatusEnv(t)
		env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}})
		b, _ := env.plan(request(EventPush, mainRef, nil), atHead, pipeline.Job{Name: "test"})
		env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})
		env.must(Command{ConfirmRestore: &ConfirmRestore{By: "ann"}})
		if listed {
			env.must(Command{SeeHeads: &UpdateRefs{Repo: b.Commit.Repo, CloneURL: b.Commit.CloneURL, Done: true}})
		}

		tag := request(EventTag, "refs/tags/v1", func(a *AddBuild) { a.Missed = true })
		b, pack := env.plan(tag, atHead, pipeline.Job{Name: "pack"}, pipeline.Job{Name: "publish", Needs: []string{"pack"}})
		if pack.Status != want {
			t.Fatalf("listed %t: the first job is %s, want %s", listed, pack.Status, want)
		}

		if want == Held {
			env.must(Command{DecideJob: &DecideJob{Job: pack.ID, Approve: true, By: "ann"}})
		}
		env.run(pack.ID, Passed)
		if publish, _ := env.Job(JobID{Build: b.ID, Seq: 2}); publish.Status != Queued {
			t.Errorf("listed %t: the second job is %s", listed, publish.Status)
		}
	}
}

// The held job may have failed after the backup, and the forge then shows that failure.
func TestRestoreSendsNoSuccessWithoutAHeldJob(t *testing.T) {
	manual := pipeline.Job{Name: "ship", When: pipeline.When{Manual: true}}
	deployment := pipeline.Job{Name: "ship", Environment: "staging"}

	for name, c := range map[string]struct {
		job                   pipeline.Job
		testedBefore, approve bool
	}{
		"held before the backup":     {job: manual, testedBefore: true, approve: true},
		"queued before the backup":   {job: deployment, testedBefore: true, approve: true},
		"tested after the restore":   {job: deployment, approve: true},
		"rejected after the restore": {job: manual, testedBefore: true},
	} {
		env, forge := newStatusEnv(t)
		env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}})
		env.must(Command{SetEnvironment: &SetEnvironment{Repo: "acme/api", Name: "staging"}})
		b, test := env.plan(request(EventPush, mainRef, nil), atHead, pipeline.Job{Name: "test"}, c.job)
		ship := JobID{Build: b.ID, Seq: 2}
		if c.testedBefore {
			env.run(test.ID, Passed)
		}

		var lastOfBackup uint64
		for n := range env.Notifications(forge) {
			lastOfBackup = max(lastOfBackup, n.Seq)
		}
		sentSuccess := func() bool {
			return slices.ContainsFunc(slices.Collect(env.Notifications(forge)), func(n *Notification) bool {
				return n.Job == nil && n.Build.Result().Terminal() && n.Seq > lastOfBackup
			})
		}

		env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})
		env.must(Command{ConfirmRestore: &ConfirmRestore{By: "ann"}})
		if !c.testedBefore {
			env.run(test.ID, Passed)
		}
		if sentSuccess() {
			t.Errorf("%s: the forge got a success while the job was held", name)
		}

		env.must(Command{DecideJob: &DecideJob{Job: ship, Approve: c.approve, By: "ann"}})
		if c.approve {
			env.run(ship, Passed)
		}
		if !sentSuccess() {
			t.Errorf("%s: the forge got no result after the decision", name)
		}
	}
}

func TestRestoreHoldsAJobThatCanPublish(t *testing.T) {
	reads := func(secret string, permissions credential.Permissions) pipeline.Job {
		return workflowJob("ci/job", func(j *pipeline.Job) {
			j.Workflow.Secrets = []string{secret}
			j.Workflow.IgnoresToken = true // a script file can still write with it
			j.Credentials = &credential.Spec{Permissions: permissions}
		})
	}
	pushesImage := []pipeline.Step{{Build: &pipeline.ImageBuild{Tags: []string{"registry.example/api"}, Push: true}}}

	for name, c := range map[string]struct {
		job  pipeline.Job
		want Status
	}{
		"no credentials":      {pipeline.Job{Name: "job"}, Queued},
		"a secret":            {pipeline.Job{Name: "job", Secrets: []string{"NPM"}}, Held},
		"an ID token":         {pipeline.Job{Name: "job", Credentials: &credential.Spec{AnyAudience: true}}, Held},
		"an image":            {pipeline.Job{Name: "job", Steps: pushesImage}, Held},
		"a workflow's secret": {reads("NPM", nil), Held},
		"a missing secret":    {reads("OTHER", nil), Queued},
		"the stored token":    {reads(credential.ForgeTokenName, nil), Held},
		"a token that reads":  {reads(credential.ForgeTokenName, credential.Permissions{"contents": credential.Read}), Queued},
		"a token that writes": {reads("OTHER", credential.Permissions{"contents": credential.Write}), Held},
	} {
		for _, missed := range []bool{false, true} {
			env, _ := newStatusEnv(t)
			env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}})
			grant := []SettingValue{{Name: CapabilitiesSetting, Value: string(pipeline.CapImageBuild)}}
			env.must(Command{ChangeSettings: &ChangeSettings{Repo: "acme/api", Set: grant}})
			for _, secret := range []string{"NPM", credential.ForgeTokenName} {
				env.must(Command{SetSecret: &SetSecret{Secret: Secret{Repo: "acme/api", Name: secret, Sealed: []byte("x")}}})
			}

			if missed {
				env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})
			}
			push := request(EventPush, mainRef, func(a *AddBuild) { a.Missed = missed })
			b, j := env.plan(push, atHead, c.job, pipeline.Job{Name: "lint"})
			env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})

			if j, _ = env.Job(j.ID); j.Status != c.want {
				t.Errorf("%s, missed %t: the job is %s, want %s", name, missed, j.Status, c.want)
			}
			if j.Status != Held {
				continue
			}

			// The job may be a test, so the commit cannot pass without it.
			env.run(JobID{Build: b.ID, Seq: 2}, Passed)
			env.must(Command{DecideJob: &DecideJob{Job: j.ID, By: "ann"}})
			if b, _ = env.Build(b.ID); b.Result() != Canceled {
				t.Errorf("%s, missed %t: after a rejection, the build is %s", name, missed, b.Result())
			}
		}
	}
}

func TestRestoreHoldsAJobWhoseHostCanPublish(t *testing.T) {
	selects := map[string]string{"zone": "dmz"}
	for name, c := range map[string]struct {
		host   Node
		labels map[string]string
		want   Status
	}{
		"a container":                  {Node{Executor: "docker"}, selects, Queued},
		"the process executor":         {Node{Executor: "process"}, selects, Held},
		"a process node for others":    {Node{Executor: "process"}, nil, Queued},
		"a reserved node":              {Node{Executor: "docker", ReservedFor: []string{"acme/api"}}, selects, Held},
		"a node for other labels":      {Node{Executor: "docker", ReservedFor: []string{"acme/api"}}, map[string]string{"zone": "lab"}, Queued},
		"a node of another repository": {Node{Executor: "process", ReservedFor: []string{"acme/web"}}, selects, Queued},
	} {
		env, _ := newStatusEnv(t)
		env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.SafeDefaults}})
		c.host.ID = "host"
		c.host.Labels = selects
		env.must(Command{UpsertNode: &UpsertNode{Node: c.host}})
		env.must(Command{UpsertNode: &UpsertNode{Node: Node{ID: "other", Executor: "docker"}}})

		_, j := env.plan(request(EventPush, mainRef, nil), atHead, pipeline.Job{Name: "job", Labels: c.labels})
		env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})
		if j, _ = env.Job(j.ID); j.Status != c.want {
			t.Errorf("%s: the job is %s, want %s", name, j.Status, c.want)
		}
	}
}

// The lost entries may have deployed the change, and a push without a change of its own would deploy it again.
func TestPushAfterRestoreRepeatsNoDeployment(t *testing.T) {
	deploy := func(isUnrelated bool) pipeline.Job {
		changes := pipeline.Changes{Paths: []string{"src/main.go"}, Unrelated: isUnrelated}
		return pipeline.Job{Name: "deploy", Environment: "production", Changes: changes}
	}

	for name, c := range map[string]struct {
		isUnrelated, isRejected, hasPassed, hasLaterChange bool
		want                                               Status
	}{
		"only the earlier change":    {isUnrelated: true, want: Held},
		"after a rejection":          {isUnrelated: true, isRejected: true, want: Held},
		"the change of a lost push":  {isUnrelated: true, hasPassed: true, want: Held},
		"its own change":             {want: Queued},
		"a change after the restore": {isUnrelated: true, hasLaterChange: true, want: Queued},
	} {
		t.Run(name, func(t *testing.T) {
			env := newRollbackEnv(t, StateVersion)
			first := JobID{Build: env.planPush("", "a", deploy(false)).ID, Seq: 1}
			if c.hasPassed {
				env.run(first, Passed)
			}

			env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})
			if c.isRejected {
				env.must(Command{DecideJob: &DecideJob{Job: first, By: "ann"}})
			}

			head := "a"
			if c.hasLaterChange {
				env.planPush(head, "b", deploy(false))
				head = "b"
			}
			env.wantStatus(JobID{Build: env.planPush(head, "c", deploy(c.isUnrelated)).ID, Seq: 1}, c.want)
		})
	}
}

// Catch-up would hold the lost push, but the webhook of the next one can arrive first.
func TestPushAfterALostPushIsHeld(t *testing.T) {
	deploy := pipeline.Job{Name: "deploy", Environment: "production"}
	for previous, want := range map[string]Status{"a": Queued, "lost": Held} {
		env := newRollbackEnv(t, StateVersion)
		env.run(JobID{Build: env.planPush("", "a", deploy).ID, Seq: 1}, Passed)
		env.must(Command{At: env.Now().Add(time.Hour), RaiseEpoch: &RaiseEpoch{Epoch: 5}})

		env.wantStatus(JobID{Build: env.planPush(previous, "b", deploy).ID, Seq: 1}, want)
	}
}

var (
	ownChange     = pipeline.Changes{Paths: []string{"src/main.go"}}
	earlierChange = pipeline.Changes{Paths: []string{"src/main.go"}, Unrelated: true}
)

func TestJobHeldForRestoredChangesKeepsTheCommitPending(t *testing.T) {
	for name, job := range map[string]pipeline.Job{
		"a deployment": {Name: "deploy", Environment: "production"},
		"a trigger":    {Name: "e2e", Trigger: &pipeline.Trigger{Repo: "acme/tests", Wait: true}},
	} {
		t.Run(name, func(t *testing.T) {
			env, statuses := newDeployingForgeEnv(t)
			job.Changes = ownChange
			env.planPush("", "a", runsTests, job)
			env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})

			job.Changes = earlierChange
			id := env.planPush("a", "b", runsTests, job).ID
			env.passAll(id)

			env.wantJobs(id, Passed, Held)
			if got := statuses()[""]; got != Running {
				t.Errorf("the status is %s before the decision", got)
			}
		})
	}
}

// Otherwise, each push would repeat the first deployment until someone decides on the second.
func TestPromotionHeldForRestoredChangesSettlesTheDeploymentBeforeIt(t *testing.T) {
	jobs := func(ofTest pipeline.Changes) []pipeline.Job {
		return []pipeline.Job{
			{Name: "stage", Environment: "production", Changes: ownChange},
			{Name: "test", Changes: ofTest},
			{Name: "promote", Environment: "production", Needs: []string{"stage", "test"}},
		}
	}

	retryTest := func(env rollbackEnv, id BuildID) BuildID {
		return env.must(env.retryJob(JobID{Build: id, Seq: 2}, false)).Build
	}

	for name, retry := range map[string]func(rollbackEnv, BuildID) BuildID{
		"without a retry":            func(_ rollbackEnv, id BuildID) BuildID { return id },
		"after a retry in the build": retryTest,
		"after a retry in a new build": func(env rollbackEnv, id BuildID) BuildID {
			env.must(Command{CancelBuild: &CancelBuild{Build: id, By: "ann"}})
			return retryTest(env, id)
		},
	} {
		t.Run(name, func(t *testing.T) {
			env, statuses := newDeployingForgeEnv(t)
			env.planPush("", "a", jobs(ownChange)...)
			env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})

			id := env.planPush("a", "b", jobs(earlierChange)...).ID
			env.passAll(id)

			id = retry(env, id)
			env.passAll(id)
			env.wantJobs(id, Passed, Passed, Held)
			if got := statuses()[""]; got != Running {
				t.Errorf("the status is %s before the decision", got)
			}

			next, _ := env.Build(env.must(pushOfCommit("b", "c")).Build)
			if _, _, _, pending := env.PathChanges(next, env.job(JobID{Build: next.ID})); !isUnchanged(pending["stage"]) {
				t.Errorf("the next push runs stage for %v", pending["stage"])
			}
		})
	}
}

func TestLaterChangeDoesNotReleaseRestoredChangesOfAnEarlierPush(t *testing.T) {
	jobs := func(c pipeline.Changes) []pipeline.Job {
		return []pipeline.Job{{Name: "test"}, {Name: "deploy", Environment: "production", Changes: c, Needs: []string{"test"}}}
	}

	env := newRollbackEnv(t, StateVersion)
	env.planPush("", "a", jobs(ownChange)...)
	env.must(Command{RaiseEpoch: &RaiseEpoch{Epoch: 5}})

	earlier := env.planPush("a", "b", jobs(earlierChange)...)
	env.planPush("b", "c", jobs(ownChange)...)
	env.run(JobID{Build: earlier.ID, Seq: 1}, Passed)
	env.wantJobs(earlier.ID, Passed, Held)
}
