package sched

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/pipeline"
)

// TestOutageKeepsRollback rolls back to the first of two pushes, while an outage delays the second.
func TestOutageKeepsRollback(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		s := drawOrderScenario(rt)
		s.event = rapid.SampledFrom([]fsm.Event{fsm.EventPush, fsm.EventTag}).Draw(rt, "ref")
		s.shortWait, s.deferred = false, s.deferred && len(s.links) > 0 // a deferred job cannot be reopened
		w := newOrderWorld(t, s)
		w.repair()
		w.extendFirstBuild(rapid.Bool().Draw(rt, "stays open"))

		first := w.add(w.commit(0))
		w.run(2 * eventInterval)

		second := w.add(w.commit(1))
		w.delayEvent(second, slices.Contains(s.links, triggerLink) && rapid.Bool().Draw(rt, "at its trigger"))
		w.run(eventInterval)

		requested := w.now
		w.rollBack(first, uint32(rapid.IntRange(1, 2).Draw(rt, "job")))
		w.run(time.Duration(rapid.IntRange(0, 30).Draw(rt, "rest of the outage")) * time.Second)

		w.repair()
		w.trigger = mainCommit
		w.run(4 * eventInterval)

		last := w.lastStartedDeployment()
		if event, _ := w.eventOf(last.ID.Build); event == second || last.Status != fsm.Passed || last.StartedAt.Before(requested) {
			rt.Fatalf("the last deployment is %s of build %d's event, and is %s; want the rollback", last.ID, event, last.Status)
		}
	})
}

// extendFirstBuild gives the run of the first event two jobs, and adds a manual job to its build if it stays open.
func (w *orderWorld) extendFirstBuild(staysOpen bool) {
	w.plan = func(j *fsm.Job) *pipeline.Pipeline {
		plan := w.planOf(j)
		if b, _ := w.state.Build(j.ID.Build); b.ID != w.firstEvent && b.RetryOf != w.firstEvent {
			return plan
		}

		if len(plan.Jobs) == 1 {
			plan.Jobs = append(plan.Jobs, w.job(0, "lint"))
		}
		if staysOpen {
			plan.Jobs = append(plan.Jobs, pipeline.Job{Name: "other/manual", Pipeline: "other", When: pipeline.When{Manual: true}})
		}
		return plan
	}
}

// delayEvent begins an outage for all triggers, or for one build.
func (w *orderWorld) delayEvent(id fsm.BuildID, atTrigger bool) {
	if atTrigger {
		w.trigger = nil
		return
	}

	w.fault = func(_ fsm.NodeID, j *fsm.Job) *fsm.Outcome {
		if j.ID.Build == id && j.Kind == w.affected {
			return &w.outage
		}
		return nil
	}
}

func (w *orderWorld) lastStartedDeployment() *fsm.Job {
	last := &fsm.Job{}
	for b := range w.state.Builds(0) {
		for j := range w.state.Jobs(b.ID) {
			if j.Name == w.deployJob().Name && j.StartedAt.After(last.StartedAt) {
				last = j
			}
		}
	}
	return last
}

func TestRollbackIsNotPlannedAfterDelayedRetry(t *testing.T) {
	inBothFormats(t, func(t *testing.T, w *hostWorld) {
		for range 2 {
			w.pushMain(false)
			w.run(5 * time.Second)
		}

		w.fault = func(_ fsm.NodeID, j *fsm.Job) *fsm.Outcome {
			if j.ID.Build == 3 {
				return gitDown
			}
			return nil
		}
		w.retry(2, 0)
		w.run(12 * time.Second)

		w.rollBack(1, 0)
		w.run(20 * time.Second)
		if b, _ := w.state.Build(4); b.Status != fsm.Passed {
			t.Fatalf("the rollback is %s", b.Status)
		}

		w.repair()
		w.run(20 * time.Second)
		w.wantReplaced(3, 4)
	})
}

// rollBack is retry as a rollback.
func (w *hostWorld) rollBack(id fsm.BuildID, seq uint32) {
	b, _ := w.state.Build(id)
	key := fmt.Sprint("rollback", w.state.Index())
	w.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: key, Commit: b.Commit, RetryOf: id, RetryJob: seq, Rollback: true, By: "dev"}})
}

func TestRequestWithinOlderBuild(t *testing.T) {
	deployment := fsm.JobID{Build: 1, Seq: 2}
	retry := func(w *hostWorld) { w.rollBack(1, 2) }
	nothing := func(*hostWorld) {}

	for name, c := range map[string]struct {
		manual         bool
		before, during func(*hostWorld)
		replacedBy     fsm.BuildID
	}{
		"rollback":                 {before: nothing, during: retry, replacedBy: 1},
		"rollback of a dependency": {before: nothing, during: func(w *hostWorld) { w.rollBack(1, 1) }, replacedBy: 1},
		"rollback before the push": {before: retry, during: nothing},
		"retry":                    {before: nothing, during: func(w *hostWorld) { w.retry(1, 2) }},
		"approved rollback": {manual: true, before: nothing, replacedBy: 1, during: func(w *hostWorld) {
			w.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: deployment, Approve: true, Rollback: true, By: "dev"}})
		}},
		"canceled rollback": {before: nothing, during: func(w *hostWorld) {
			retry(w)
			w.apply(fsm.Command{CancelJob: &fsm.CancelJob{Job: deployment, By: "dev"}})
		}},
	} {
		t.Run(name, func(t *testing.T) {
			inBothFormats(t, func(t *testing.T, w *hostWorld) {
				head := slices.Clone(w.jobs)
				w.jobs[1].When.Manual = c.manual
				w.jobs = append(w.jobs, pipeline.Job{Name: "keeps the build open", When: pipeline.When{Manual: true}})
				w.pushMain(false)
				w.run(5 * time.Second)

				w.jobs = head
				c.before(w)
				w.overtake(false, func() { c.during(w) })
				if j := w.deployment(2); j.ReplacedBy != c.replacedBy || !j.Status.Terminal() {
					t.Errorf("the head's job is %s and replaced by %d, want %d", j.Status, j.ReplacedBy, c.replacedBy)
				}
			})
		})
	}
}

func TestRollbackDoesNotCancelLaterPush(t *testing.T) {
	for _, workflows := range []bool{false, true} {
		w := newOrderWorld(t, orderScenario{
			event: fsm.EventPush, runTimes: []int{1}, links: []string{activity.WorkflowRun}, workflows: workflows, cancel: true,
		})
		w.extendFirstBuild(true)
		first := w.add(w.commit(0))
		w.run(eventInterval)

		w.runTimeOf = func(j *fsm.Job) time.Duration { return time.Duration(j.ID.Seq-1) * slowTests }
		w.rollBack(first, 2)
		w.run(eventInterval)

		fix := w.add(w.commit(1))
		w.run(3 * slowTests)
		if got := w.deployedEvents(); !slices.Contains(got, fix) {
			t.Errorf("deployed the events %v, but not %d", got, fix)
		}
	}
}

func TestRollbackOfTriggerKeepsOtherTriggerInGroup(t *testing.T) {
	w := newOrderWorld(t, orderScenario{
		event: fsm.EventPush, runTimes: []int{6}, links: []string{triggerLink}, triggerGroups: true, deferred: true,
	})
	first := w.add(w.commit(0))
	w.run(2 * eventInterval)

	second := w.add(w.commit(1))
	w.plan = func(j *fsm.Job) *pipeline.Pipeline {
		plan := w.planOf(j)
		if j.ID.Build == second {
			plan.Jobs[1].Name = "other service"
		}
		return plan
	}

	w.rollBack(first, 2)
	w.run(4 * eventInterval)
	w.wantBuilds(fsm.Passed)
}

func TestRetryInRunDoesNotUndoRollback(t *testing.T) {
	w := newOrderWorld(t, orderScenario{event: fsm.EventPush, runTimes: []int{1}, links: []string{activity.WorkflowRun}})
	w.apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: repoAt(0), Name: "prod", By: "admin"}})
	w.plan = func(j *fsm.Job) *pipeline.Pipeline {
		plan := w.planOf(j)
		if len(plan.Jobs) == 1 {
			plan.Jobs = append(plan.Jobs, w.job(0, "lint"))
		} else {
			plan.Jobs[1].Environment = "prod"
		}
		return plan
	}
	first := w.add(w.commit(0))
	w.run(eventInterval)

	second := w.add(w.commit(1))
	w.hung = fsm.JobID{Build: second, Seq: 1}
	w.rollBack(first, 0)
	w.run(eventInterval)

	w.retry(second, 2)
	w.hung = fsm.JobID{}
	w.run(eventInterval)
	if got := w.deployedEvents(); !slices.Equal(got, []fsm.BuildID{first, second + 1}) {
		t.Errorf("deployed the events %v, want %d and its rollback", got, first)
	}
}

// The leader tries only the first trigger of a group, but the outage delays the second too.
func TestTriggerBehindDelayedOneDoesNotUndoRollback(t *testing.T) {
	w := newOrderWorld(t, orderScenario{
		event: fsm.EventPush, runTimes: []int{1}, links: []string{triggerLink}, triggerGroups: true,
	})
	w.extendFirstBuild(true)
	first := w.add(w.commit(0))
	w.run(eventInterval)

	w.trigger = nil
	w.add(w.commit(1))
	w.add(w.commit(2))
	w.run(eventInterval)

	w.trigger = mainCommit
	w.rollBack(first, 2)
	w.run(eventInterval)
	if got := w.deployedEvents(); !slices.Equal(got, []fsm.BuildID{first, first}) {
		t.Errorf("deployed the events %v, want %d and its rollback", got, first)
	}
}
