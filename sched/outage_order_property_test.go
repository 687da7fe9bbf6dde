package sched

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/forge/activity"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

const (
	triggerLink   = "trigger"
	checksRepo    = 3                // an argument of repoAt
	eventInterval = 30 * time.Second // longer than all builds of one event take
	slowTests     = 5 * time.Minute
)

// orderScenario is a series of events during an outage. Each leads to a deployment with a concurrency group.
type orderScenario struct {
	event         fsm.Event
	pushes        [4]bool  // which events of the branch are pushes instead
	retries       [4]bool  // which builds are canceled at once, and retried
	shortWait     bool     // outage-wait ends while the first event's tests run
	links         []string // how each further build is started: triggerLink or activity.WorkflowRun
	workflows     bool
	deferred      bool // a follow-up plan adds the deployment
	cancel        bool // cancel-in-progress
	checks        bool // the first build waits for a build of checksRepo before it goes on
	triggerGroups bool

	outage      fsm.Outcome
	affected    fsm.JobKind
	repos       string // the prefix of the affected repositories
	from, until int    // seconds
	runTimes    []int
}

func drawOrderScenario(t *rapid.T) orderScenario {
	events := []fsm.Event{fsm.EventPush, fsm.EventTag, fsm.EventManual, fsm.EventSchedule}
	for _, kind := range activity.Kinds {
		if kind.Event != activity.WorkflowRun {
			events = append(events, fsm.Event(kind.Event))
		}
	}

	s := orderScenario{
		event:         rapid.SampledFrom(events).Draw(t, "event"),
		pushes:        rapid.Make[[4]bool]().Draw(t, "pushes"),
		retries:       rapid.Make[[4]bool]().Draw(t, "retries"),
		shortWait:     rapid.Bool().Draw(t, "short wait"),
		links:         rapid.SliceOfN(rapid.SampledFrom([]string{activity.WorkflowRun, triggerLink}), 0, 2).Draw(t, "links"),
		workflows:     rapid.Bool().Draw(t, "workflows"),
		deferred:      rapid.Bool().Draw(t, "deferred"),
		cancel:        rapid.Bool().Draw(t, "cancel"),
		checks:        rapid.Bool().Draw(t, "checks"),
		triggerGroups: rapid.Bool().Draw(t, "trigger groups"),
		outage:        *gitDown,
		affected:      rapid.SampledFrom([]fsm.JobKind{fsm.KindPlan, fsm.KindRun}).Draw(t, "affected"),
		repos:         rapid.SampledFrom([]string{"", repoAt(checksRepo), repoAt(0), repoAt(1)}).Draw(t, "repos"),
		from:          rapid.IntRange(0, 20).Draw(t, "from"),
		until:         rapid.IntRange(25, 100).Draw(t, "until"),
		runTimes:      rapid.SliceOfN(rapid.IntRange(1, 6), 11, 11).Draw(t, "run times"),
	}
	if rapid.Bool().Draw(t, "another server") {
		s.outage.FailedStart = failedstart.Remote
	}
	return s
}

// orderWorld runs an orderScenario.
type orderWorld struct {
	*hostWorld
	orderScenario

	firstEvent fsm.BuildID // earlier builds only record the subscriptions
}

func TestOutageKeepsOrderOfDeployments(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		w := newOrderWorld(t, drawOrderScenario(rt))
		var last fsm.BuildID
		for n := range 4 {
			last = w.add(w.commit(n))
			if w.retries[n] {
				last = w.cancelAndRetry(last)
			}
			w.run(eventInterval)
			w.checkBoundsInSnapshot(rt)
		}

		w.run(3 * eventInterval)
		if w.shortWait {
			w.run(2 * slowTests)
		}

		for b := range w.state.Builds(0) {
			if b.Status != fsm.Passed && b.Status != fsm.Canceled && b.Cause != fsm.CauseDownstream {
				rt.Fatalf("build %d is %s: %s", b.ID, b.Status, b.Message)
			}
		}
		if got := w.deployedEvents(); !slices.IsSorted(got) || !slices.Contains(got, last) {
			rt.Fatalf("the events of builds %v were deployed; want them in order, ending with %d", got, last)
		}
	})
}

// checkBoundsInSnapshot checks that a leader that starts from a snapshot would search the same builds.
func (w *orderWorld) checkBoundsInSnapshot(t *rapid.T) {
	var snapshot bytes.Buffer
	if _, err := w.state.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored, err := fsm.Restore(&snapshot)
	if err != nil {
		t.Fatal(err)
	}

	if got, want := fmt.Sprint(restored.OrderBounds()), fmt.Sprint(w.state.OrderBounds()); got != want {
		t.Fatalf("OrderBounds() = %s after a restore, want %s", got, want)
	}
}

func newOrderWorld(t *testing.T, s orderScenario) *orderWorld {
	w := &orderWorld{hostWorld: newHostWorld(t, 0, "a", "b"), orderScenario: s}
	w.plan = w.planOf
	w.runTimeOf = func(j *fsm.Job) time.Duration {
		if s.shortWait && j.ID.Build-w.firstEvent < 2 && j.ID.Seq == 1 && w.metFault(j.ID.Build) {
			return slowTests
		}
		return time.Duration(s.runTimes[(2*int(j.ID.Build)+int(j.ID.Seq))%len(s.runTimes)]) * time.Second
	}
	w.trigger = mainCommit
	w.repair()
	if s.shortWait {
		w.setOutageWait("2m")
	}

	for depth := range checksRepo + 1 {
		c := mainCommit(repoAt(depth))
		allow := []fsm.SettingValue{{Name: fsm.AllowTriggersSetting, Value: "*" + fsm.AnyRefSuffix}}
		w.apply(fsm.Command{AddRepo: &fsm.AddRepo{
			Name: c.Repo, CloneURL: c.CloneURL, DefaultBranch: "main", Settings: allow, By: "admin",
		}})
		w.add(c)
	}
	w.run(eventInterval)
	w.firstEvent = fsm.BuildID(w.state.BuildCount() + 1)

	began := w.now
	w.fault = func(_ fsm.NodeID, j *fsm.Job) *fsm.Outcome {
		at := int(w.now.Sub(began).Seconds())
		if j.Kind == s.affected && strings.HasPrefix(j.Repo, s.repos) && at >= s.from && at < s.until {
			return &s.outage
		}
		return nil
	}
	return w
}

func (w *orderWorld) metFault(id fsm.BuildID) bool {
	return slices.ContainsFunc(slices.Collect(w.state.Jobs(id)), func(j *fsm.Job) bool { return outageTries(j) > 0 })
}

func repoAt(depth int) string { return fmt.Sprint("acme/r", depth) }

func mainCommit(repo string) fsm.Commit {
	return fsm.Commit{Repo: repo, CloneURL: "https://git.test/" + repo, Event: fsm.EventPush, Ref: "refs/heads/main", SHA: "first"}
}

func (w *orderWorld) add(c fsm.Commit) fsm.BuildID {
	add := &fsm.AddBuild{Key: c.Key(), Commit: c}
	if c.Event == fsm.EventManual {
		add.Key = fmt.Sprint("request", w.state.BuildCount())
		add.Inputs = map[string]string{"version": add.Key}
	}

	w.apply(fsm.Command{AddBuild: add})
	return fsm.BuildID(w.state.BuildCount())
}

func (w *orderWorld) cancelAndRetry(id fsm.BuildID) fsm.BuildID {
	w.apply(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id, By: "dev"}})
	w.retry(id, 0)
	return fsm.BuildID(w.state.BuildCount())
}

// commit returns the commit of the nth event.
func (w *orderWorld) commit(n int) fsm.Commit {
	c := mainCommit(repoAt(0))
	c.Event, c.SHA = w.event, fmt.Sprint("c", n)

	switch w.event {
	case fsm.EventTag, activity.Release:
		c.Ref = "refs/tags/" + c.SHA
	case fsm.EventPullRequest:
		c.Ref, c.PullRequest = "refs/pull/1/head", 1
	default:
		if w.pushes[n] {
			c.Event = fsm.EventPush
		}
	}

	if kind, _ := activity.KindOf(c.Event); kind.Default != "" {
		c.Action, c.Activity = kind.Default, &activity.Activity{ID: c.SHA, Writer: true}
	}
	if c.Event == fsm.EventManual {
		c.SHA, c.Unverified = mainCommit(c.Repo).SHA, true
	}
	return c
}

// eventOf returns the build of the event that has led to a build, and the number of links between them.
func (w *orderWorld) eventOf(id fsm.BuildID) (event fsm.BuildID, depth int) {
	for ; ; depth++ {
		switch b, _ := w.state.Build(id); {
		case b.Upstream != nil:
			id = b.Upstream.Job.Build
		case b.Commit.Event == activity.WorkflowRun:
			id = fsm.BuildID(b.Commit.Activity.Run.Build)
		default:
			return id, depth
		}
	}
}

func stageName(depth int) string { return fmt.Sprint("stage", depth) }

func (w *orderWorld) planOf(j *fsm.Job) *pipeline.Pipeline {
	plan := &pipeline.Pipeline{Subscriptions: activity.Subscriptions{{Event: string(w.event)}}, FollowUp: j.IsFollowUp()}
	for depth, link := range w.links {
		if link == activity.WorkflowRun {
			plan.Subscriptions = append(plan.Subscriptions, activity.Subscription{Event: link, Subjects: []string{stageName(depth)}})
		}
	}

	_, depth := w.eventOf(j.ID.Build)
	test := w.job(depth, "test")
	if w.checks && depth == 0 && !w.workflows {
		test.Trigger = &pipeline.Trigger{Repo: repoAt(checksRepo), Wait: true}
	}

	switch {
	case w.firstEvent == 0, j.Repo == repoAt(checksRepo):
		plan.Jobs = []pipeline.Job{{Name: "other"}}
	case j.IsFollowUp():
		plan.Jobs = []pipeline.Job{w.deployJob()}
	case depth == len(w.links):
		deploy := w.deployJob()
		deploy.Needs = []string{test.Name}
		if w.deferred {
			deploy.Deferred = &pipeline.Deferred{}
		}
		plan.Jobs = []pipeline.Job{test, deploy}
	case w.links[depth] == triggerLink:
		trigger := &pipeline.Trigger{Repo: repoAt(depth + 1), Wait: w.deferred}
		plan.Jobs = []pipeline.Job{{Name: "test", Trigger: test.Trigger}, {Name: "next", Needs: []string{"test"}, Trigger: trigger}}
		if w.triggerGroups {
			plan.Jobs[1].Concurrency = &pipeline.Concurrency{Group: stageName(depth), Limit: 1}
		}
	default:
		plan.Jobs = []pipeline.Job{test}
	}
	return plan
}

func (w *orderWorld) job(depth int, key string) pipeline.Job {
	stage := stageName(depth)
	j := pipeline.Job{Name: stage + "/" + key, Pipeline: stage}
	if w.workflows {
		j.Workflow = &jobspec.Spec{File: stage + ".yml", Workflow: stage, Key: key, RunsIf: jobspec.Succeeded}
	}
	return j
}

func (w *orderWorld) deployJob() pipeline.Job {
	j := w.job(len(w.links), "deploy")
	if w.workflows {
		j.Workflow.Groups = []jobspec.Group{{Name: "prod", Holder: j.Name, CancelInProgress: w.cancel}}
	} else {
		j.Concurrency = &pipeline.Concurrency{Group: "prod", Limit: 1, CancelInProgress: w.cancel}
	}
	return j
}

// deployedEvents returns the builds of the events whose deployments have passed, in the order of those.
func (w *orderWorld) deployedEvents() (events []fsm.BuildID) {
	var passed []*fsm.Job
	for b := range w.state.Builds(0) {
		for j := range w.state.Jobs(b.ID) {
			if j.Name == w.deployJob().Name && j.Status == fsm.Passed {
				passed = append(passed, j)
			}
		}
	}

	slices.SortFunc(passed, func(a, b *fsm.Job) int { return a.EndedAt.Compare(b.EndedAt) })
	for _, j := range passed {
		event, _ := w.eventOf(j.ID.Build)
		events = append(events, event)
	}
	return events
}
