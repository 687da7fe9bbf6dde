package sched

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/failedstart"
	"github.com/codepr/narwhal/pipeline"
)

// hostWorld runs Decide and fsm.Apply second by second, with hosts on which jobs can fail to start.
type hostWorld struct {
	t     *testing.T
	state *fsm.State
	fleet Fleet
	now   time.Time

	jobs    []pipeline.Job // the plan of each build
	runTime time.Duration
	hung    fsm.JobID // makes no progress on its host
	// fault returns the outcome of an attempt that does not start, or nil.
	fault func(host fsm.NodeID, j *fsm.Job) *fsm.Outcome

	plan      func(*fsm.Job) *pipeline.Pipeline // by default, it returns jobs
	runTimeOf func(*fsm.Job) time.Duration      // by default, it returns runTime
	trigger   func(repo string) fsm.Commit      // if nil, trigger jobs stay queued

	failedStarts   int
	everPaused     map[fsm.NodeID]bool
	lastTriggerTry map[fsm.JobID]time.Time
}

var (
	engineError = &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseEngine, FailedStart: failedstart.Unknown}
	gitError    = &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseCheckout, FailedStart: failedstart.Unknown}
	diskError   = &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseNodeLost, FailedStart: failedstart.Host}
	gitDown     = &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseCheckout, FailedStart: failedstart.Origin}
	pullDown    = &fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseImagePull, FailedStart: failedstart.Remote}
)

// newHostWorld returns hosts with room for two jobs each. Each build has this many jobs, none of which may run twice.
func newHostWorld(t *testing.T, jobs int, hosts ...string) *hostWorld {
	w := &hostWorld{
		t: t, state: fsm.New(), fleet: Fleet{}, now: time.Unix(1e9, 0), runTime: time.Second,
		everPaused: make(map[fsm.NodeID]bool), lastTriggerTry: make(map[fsm.JobID]time.Time),
	}
	w.plan = func(*fsm.Job) *pipeline.Pipeline { return &pipeline.Pipeline{Jobs: w.jobs} }
	w.runTimeOf = func(*fsm.Job) time.Duration { return w.runTime }
	w.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})

	for _, host := range hosts {
		w.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: hello(host, 1).Node}})
		w.fleet[fsm.NodeID(host)] = Presence{Incarnation: 1, Connected: true}
	}

	for i := range jobs {
		w.jobs = append(w.jobs, pipeline.Job{
			Name: fmt.Sprint("job", i), Resources: pipeline.Resources{CPU: 1000}, OnNodeLoss: pipeline.NodeLossFail,
		})
	}
	return w
}

// breakHosts makes one kind of job end with o on these hosts, and repairs the others.
func (w *hostWorld) breakHosts(kind fsm.JobKind, o *fsm.Outcome, hosts ...fsm.NodeID) {
	w.fault = func(host fsm.NodeID, j *fsm.Job) *fsm.Outcome {
		if j.Kind == kind && slices.Contains(hosts, host) {
			return o
		}
		return nil
	}
}

func (w *hostWorld) repair() { w.breakHosts("", nil) }

func (w *hostWorld) apply(commands ...fsm.Command) {
	w.t.Helper()
	for _, c := range commands {
		c.At = w.now

		var results []fsm.Result
		if w.state, results = fsm.Apply(w.state, w.state.Index()+1, 1, []fsm.Command{c}); results[0].Err != nil {
			w.t.Fatal(results[0].Err)
		}
	}

	for n := range w.state.Nodes() {
		if n.Paused != nil {
			w.everPaused[n.ID] = true
		}
	}
}

func (w *hostWorld) push(fork bool) {
	n := w.state.BuildCount()
	c := fsm.Commit{Repo: "acme/api", SHA: fmt.Sprint("c", n), Ref: fmt.Sprint("refs/heads/b", n), Fork: fork}
	w.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}})
}

func (w *hostWorld) run(d time.Duration) {
	w.t.Helper()
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(time.Second) {
		for before := uint64(0); before != w.state.Index(); {
			before = w.state.Index()

			commands, _ := Decide(w.state, Observations{Fleet: w.fleet}, NewCalendar(), w.now)
			w.apply(commands...)
			for j := range w.state.AllPlaced() {
				w.advance(j)
			}
			w.startTriggers()
		}
	}

	if err := w.state.Verify(); err != nil {
		w.t.Fatal(err)
	}
}

// startTriggers starts the newest first, because the leader reads their remotes at once.
func (w *hostWorld) startTriggers() {
	for _, j := range slices.Backward(Triggers(w.state)) {
		if w.trigger != nil && w.fault("", j) == nil {
			w.apply(fsm.Command{TriggerBuild: &fsm.TriggerBuild{Job: j.ID, Commit: w.trigger(j.Spec.Trigger.Repo)}})
		} else if !w.lastTriggerTry[j.ID].Equal(w.now) {
			w.lastTriggerTry[j.ID] = w.now
			w.apply(fsm.Command{TriggerBuild: &fsm.TriggerBuild{Job: j.ID, Delayed: true}})
		}
	}
}

func (w *hostWorld) advance(j *fsm.Job) {
	a, _ := j.Current()
	finish := func(o fsm.Outcome) {
		w.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(a), Outcome: o}})
	}

	switch failure := w.fault(a.Node, j); {
	case j.ID == w.hung:
	case j.CanceledBy != "":
		finish(fsm.Outcome{Status: fsm.Canceled, Cause: fsm.CauseCanceled})
	case a.Status == fsm.Running:
		if w.now.Sub(a.StartedAt) >= w.runTimeOf(j) {
			finish(fsm.Outcome{Status: fsm.Passed})
		}
	case failure != nil:
		w.failedStarts++
		if failure.FailedStart == failedstart.Host {
			w.fleet[a.Node] = Presence{Incarnation: 1, Connected: true, Full: true, problem: "read-only"}
		}
		finish(*failure)
	case j.Kind == fsm.KindPlan:
		o := fsm.Outcome{Status: fsm.Passed, Plan: w.plan(j)}
		if b, _ := w.state.Build(j.ID.Build); b.Commit.Event == fsm.EventManual && b.RefState == fsm.RefUnchecked {
			o.Ref = &fsm.RefCheck{Head: "newer", Contains: true}
		}
		finish(o)
	default:
		w.apply(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: j.Ref(a)}})
	}
}

func (w *hostWorld) wantBuilds(want fsm.Status) {
	w.t.Helper()
	for b := range w.state.Builds(0) {
		if b.Status != want {
			w.t.Fatalf("build %d is %s (%s), want %s", b.ID, b.Status, b.Cause, want)
		}
	}
}

func (w *hostWorld) wantPaused(host fsm.NodeID, want bool) {
	w.t.Helper()
	if n, _ := w.state.Node(host); (n.Paused != nil) != want {
		w.t.Fatalf("host %s has the pause %v after %d failed starts", host, n.Paused, w.failedStarts)
	}
}

func (w *hostWorld) wantNeverPaused() {
	w.t.Helper()
	if len(w.everPaused) > 0 {
		w.t.Fatalf("paused hosts: %v", w.everPaused)
	}
}

func (w *hostWorld) why(id fsm.JobID) fsm.Reason {
	j, _ := w.state.Job(id)
	return Why(w.state, w.fleet, w.now, j)[0][0]
}
