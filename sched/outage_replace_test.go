package sched

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

// retry retries a build, or one job if seq is not 0.
func (w *hostWorld) retry(id fsm.BuildID, seq uint32) {
	b, _ := w.state.Build(id)
	key := fmt.Sprint("retry", w.state.Index())
	w.apply(fsm.Command{AddBuild: &fsm.AddBuild{
		Key: key, Commit: b.Commit, Inputs: b.Inputs, RetryOf: id, RetryJob: seq, By: "dev",
	}})
}

func (w *hostWorld) setOutageWait(value string) {
	w.apply(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: "outage-wait", Value: value}}}})
}

// overtake lets a new push meet an outage, and then run its tests for longer than the builds of during wait for it.
func (w *hostWorld) overtake(unverified bool, during func()) {
	w.setOutageWait("1m")
	w.breakHosts(fsm.KindPlan, gitDown, "a")
	w.pushMain(unverified)
	w.run(12 * time.Second)

	w.repair()
	w.hung = fsm.JobID{Build: fsm.BuildID(w.state.BuildCount()), Seq: 1}
	during()
	w.run(2 * time.Minute)

	w.hung = fsm.JobID{}
	w.run(5 * time.Second)
}

func (w *hostWorld) wantReplaced(build, by fsm.BuildID) {
	w.t.Helper()
	j := w.deployment(build)
	if j.Cause != fsm.CauseReplaced || j.ReplacedBy != by || !strings.Contains(j.Message, "narwhal retry "+j.ID.String()) {
		w.t.Fatalf("job %s is %s: %s", j.ID, j.Status, j.Message)
	}
	if b, _ := w.state.Build(build); b.Result() != fsm.Canceled {
		w.t.Fatalf("the result of build %d is %s", build, b.Result())
	}
}

func TestOvertakenJobRunsOnlyWhenRetried(t *testing.T) {
	for _, unverified := range []bool{false, true} {
		inBothFormats(t, func(t *testing.T, w *hostWorld) {
			w.overtake(unverified, func() { w.pushMain(false) })
			w.wantReplaced(1, 2)

			w.retry(1, 2)
			w.run(5 * time.Second)
			if got := w.deployment(3).Status; got != fsm.Passed {
				t.Errorf("the retry is %s", got)
			}
		})
	}
}

func TestUnrelatedBuildDoesNotOvertake(t *testing.T) {
	for name, change := range map[string]func(*fsm.Commit){
		"branch":      func(c *fsm.Commit) { c.Ref = "refs/heads/other" },
		"repository":  func(c *fsm.Commit) { c.Repo = "acme/web" },
		"fork":        func(c *fsm.Commit) { c.Fork = true },
		"unverified":  func(c *fsm.Commit) { c.Unverified = true },
		"same commit": func(c *fsm.Commit) { c.Event, c.SHA = fsm.EventSchedule, "c0" },
	} {
		t.Run(name, func(t *testing.T) {
			inBothFormats(t, func(_ *testing.T, w *hostWorld) {
				c := mainCommit("acme/api")
				change(&c)

				w.overtake(false, func() { w.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}) })
				w.wantBuilds(fsm.Passed)
			})
		})
	}
}

// hangFirstOfTwoPushes adds a build that meets an outage and whose tests then hang, and a second build.
func (w *orderWorld) hangFirstOfTwoPushes() (first, second fsm.BuildID) {
	w.setOutageWait("1m")
	w.breakHosts(fsm.KindPlan, gitDown, "a", "b")
	first = w.add(w.commit(0))
	w.run(12 * time.Second)

	w.repair()
	w.hung = fsm.JobID{Build: first, Seq: 1}
	w.run(15 * time.Second)
	if j, _ := w.state.Job(w.hung); j.Status == fsm.Held {
		w.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: j.ID, Approve: true, By: "dev"}})
		w.run(time.Second)
	}
	return first, w.add(w.commit(1))
}

func TestOvertakenTriggerStartsNoBuild(t *testing.T) {
	w := newOrderWorld(t, orderScenario{event: fsm.EventPush, runTimes: []int{1}, links: []string{triggerLink}, triggerGroups: true})
	first, second := w.hangFirstOfTwoPushes()
	w.run(3 * time.Minute)

	w.hung = fsm.JobID{}
	w.run(5 * time.Second)
	w.wantReplaced(first, second)
}

func TestLateFollowerDoesNotCancelNewerDeployment(t *testing.T) {
	for _, workflows := range []bool{false, true} {
		w := newOrderWorld(t, orderScenario{
			event: fsm.EventPush, runTimes: []int{1}, links: []string{activity.WorkflowRun}, workflows: workflows, cancel: true,
		})
		w.plan = func(j *fsm.Job) *pipeline.Pipeline {
			plan := w.planOf(j)
			plan.Jobs[0].When.Manual = j.ID.Build == w.firstEvent
			return plan
		}

		_, second := w.hangFirstOfTwoPushes()
		w.runTimeOf = func(j *fsm.Job) time.Duration { return time.Duration(j.ID.Seq-1) * slowTests }
		w.run(3 * time.Minute)

		w.hung = fsm.JobID{}
		w.run(2 * slowTests)
		if got := w.deployedEvents(); !slices.Equal(got, []fsm.BuildID{second}) {
			t.Errorf("deployed the events %v, want only %d", got, second)
		}
	}
}

func TestRequestAfterLaterBuildIsNotOvertaken(t *testing.T) {
	inBothFormats(t, func(t *testing.T, w *hostWorld) {
		w.jobs = append(w.jobs, pipeline.Job{Name: "keeps the build open", When: pipeline.When{Manual: true}})
		w.overtake(false, func() { w.pushMain(false) })
		if got := w.deployment(1).Cause; got != fsm.CauseReplaced {
			t.Fatalf("cause = %q", got)
		}

		w.retry(1, 2)
		w.run(5 * time.Second)
		if got := w.deployment(1).Status; got != fsm.Passed {
			t.Errorf("the reopened job is %s", got)
		}
	})
}

func TestApprovedJobIsNotOvertakenByEarlierRequest(t *testing.T) {
	inBothFormats(t, func(_ *testing.T, w *hostWorld) {
		w.jobs[0].When.Manual = true
		w.overtake(false, func() { w.pushMain(false) })

		for _, build := range []fsm.BuildID{2, 1} {
			w.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: build, Seq: 1}, Approve: true, By: "dev"}})
			w.run(5 * time.Second)
		}
		w.wantBuilds(fsm.Passed)
	})
}

func TestApprovalInOlderBuildDoesNotOvertakeHead(t *testing.T) {
	inBothFormats(t, func(_ *testing.T, w *hostWorld) {
		automatic := slices.Clone(w.jobs)
		w.jobs[0].When.Manual = true
		w.pushMain(false)
		w.run(time.Second)

		w.jobs = automatic
		w.breakHosts(fsm.KindPlan, gitDown, "a")
		w.pushMain(false)
		w.run(time.Second)
		w.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: fsm.JobID{Build: 1, Seq: 1}, Approve: true, By: "dev"}})
		w.run(12 * time.Second)

		w.repair()
		w.run(20 * time.Second)
		w.wantDeploymentsInOrder()
	})
}

func TestRetryOfOlderBuildOvertakesOnlyAsRollback(t *testing.T) {
	for rollback, want := range map[bool]fsm.Status{false: fsm.Passed, true: fsm.Canceled} {
		inBothFormats(t, func(t *testing.T, w *hostWorld) {
			w.pushMain(false)
			w.run(5 * time.Second)

			old, _ := w.state.Build(1)
			retry := &fsm.AddBuild{Key: "retry", Commit: old.Commit, RetryOf: old.ID, Rollback: rollback, By: "dev"}
			w.overtake(false, func() {
				w.apply(fsm.Command{AddBuild: retry})
				w.run(25 * time.Second)
				if got := w.deployment(3).Status; (got == fsm.Passed) != rollback {
					t.Errorf("the retry is %s; only a rollback does not wait", got)
				}
			})
			if got := w.deployment(2).Status; got != want {
				t.Errorf("the head's job is %s, want %s", got, want)
			}
		})
	}
}

func TestOtherJobOfSameCommitDoesNotOvertake(t *testing.T) {
	inBothFormats(t, func(t *testing.T, w *hostWorld) {
		c := mainCommit("acme/api")
		c.Event, c.SHA = fsm.EventManual, "c0"

		w.overtake(false, func() {
			w.run(20 * time.Second)
			w.jobs = []pipeline.Job{{Name: "test"}, {Name: "backup", Concurrency: &pipeline.Concurrency{Group: "g", Limit: 1}}}
			w.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "manual", Commit: c, Inputs: map[string]string{"full": "true"}}})
		})

		w.wantBuilds(fsm.Passed)
		if w.deployment(1).EndIndex < w.deployment(2).EndIndex {
			t.Error("the later job has not run first")
		}
	})
}

func TestEnvironmentThatOnlyWarnsKeepsOrder(t *testing.T) {
	inBothFormats(t, func(_ *testing.T, w *hostWorld) {
		c := mainCommit("acme/api")
		w.apply(
			fsm.Command{AddRepo: &fsm.AddRepo{Name: c.Repo, CloneURL: c.CloneURL, DefaultBranch: "main", By: "admin"}},
			fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: c.Repo, Name: "prod", RequireRollback: new(false), By: "admin"}},
		)
		w.jobs[1].Environment = "prod"

		w.overtake(false, func() { w.pushMain(false) })
		w.wantReplaced(1, 2)
	})
}

func TestReopenedJobStillOvertakes(t *testing.T) {
	inBothFormats(t, func(t *testing.T, w *hostWorld) {
		w.jobs = append(w.jobs, pipeline.Job{Name: "keeps the build open", When: pipeline.When{Manual: true}})
		w.overtake(false, func() {
			w.pushMain(false)
			w.run(2 * time.Minute)
			w.retry(2, 2)
			w.apply(fsm.Command{CancelJob: &fsm.CancelJob{Job: w.deployment(2).ID, By: "dev"}})
		})

		if got := w.deployment(1).Cause; got != fsm.CauseReplaced {
			t.Errorf("cause = %q", got)
		}
	})
}

func TestPastOutageCancelsNothing(t *testing.T) {
	inBothFormats(t, func(t *testing.T, w *hostWorld) {
		w.setOutageWait("1m")
		w.breakHosts(fsm.KindPlan, gitDown, "a")
		w.pushMain(false)
		w.run(3 * time.Minute)

		w.repair()
		w.hung = fsm.JobID{Build: 2, Seq: 1}
		w.pushMain(false)
		w.now = w.now.Add(2 * planStallsAfter)
		w.pushMain(false)
		w.run(2 * time.Minute)

		w.hung = fsm.JobID{}
		w.run(5 * time.Second)
		if got := w.deployment(2).Status; got != fsm.Passed {
			t.Errorf("the job is %s", got)
		}
	})
}

func TestTestsOfLaterBuildDoNotOvertakeDeployment(t *testing.T) {
	w := newHostWorld(t, 0, "a")
	group := &pipeline.Concurrency{Group: "g", Limit: 1}
	w.jobs = []pipeline.Job{
		{Name: "build"},
		{Name: "deploy", Needs: []string{"build", "test"}, Concurrency: group},
		{Name: "test", Concurrency: group},
	}

	w.overtake(false, func() {
		w.run(20 * time.Second)
		w.jobs = slices.Clone(w.jobs)
		w.jobs[1].Skip = "its condition is false"
		w.pushMain(false)
	})
	w.wantBuilds(fsm.Passed)
}
