package trigger

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// leader applies proposals to a state that has build 1 with the trigger jobs 1.1 and 1.2.
type leader struct {
	mu      sync.Mutex
	state   *fsm.State
	changed chan struct{}
	failure string // the error of a remote that does not respond
}

func newLeader(t *testing.T) *leader {
	l := &leader{state: fsm.New(), changed: make(chan struct{})}
	trigger := &pipeline.Trigger{Repo: "acme/deploy"}
	plan := &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "a", Trigger: trigger}, {Name: "b", Trigger: trigger}}}
	propose := func(c fsm.Command) {
		if _, err := l.propose(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	propose(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	propose(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1"}}})
	propose(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/deploy", CloneURL: "git://deploy", By: "admin"}})
	propose(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Set: []fsm.SettingValue{{Name: fsm.AllowTriggersSetting, Value: "*"}}}})
	propose(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: fsm.Commit{Repo: "acme/api", SHA: "a"}}})
	propose(fsm.Command{AssignJob: &fsm.AssignJob{Job: fsm.JobID{Build: 1}, N: 1, Node: "n1"}})
	j := l.job(0)
	propose(fsm.Command{FinishAttempt: &fsm.FinishAttempt{
		Ref: j.Ref(j.Attempts[0]), Outcome: fsm.Outcome{Status: fsm.Passed, Plan: plan},
	}})
	return l
}

func (l *leader) watch() (*fsm.State, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state, l.changed
}

func (l *leader) propose(_ context.Context, c fsm.Command) (fsm.Result, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	state, results := fsm.Apply(l.state, l.state.Index()+1, 1, []fsm.Command{c})
	close(l.changed)
	l.state, l.changed = state, make(chan struct{})
	return results[0], results[0].Err
}

func (l *leader) job(seq uint32) *fsm.Job {
	state, _ := l.watch()
	j, _ := state.Job(fsm.JobID{Build: 1, Seq: seq})
	return j
}

// lead runs a Starter until done returns true. remote reports whether a job's remote responds.
func (l *leader) lead(t *testing.T, remote func(context.Context, *fsm.Job) bool, done func() bool) {
	ctx, cancel := context.WithCancel(t.Context())
	s := Starter{
		Watch: l.watch, Propose: l.propose,
		Ready: func(s *fsm.State) []*fsm.Job {
			return slices.DeleteFunc(slices.Collect(s.Queued()), func(j *fsm.Job) bool { return !j.IsTrigger() })
		},
		Resolve: func(ctx context.Context, _ *fsm.State, j *fsm.Job) fsm.TriggerBuild {
			if !remote(ctx, j) {
				return fsm.TriggerBuild{Job: j.ID, Cause: fsm.CauseCheckout, Message: l.failure}
			}
			return fsm.TriggerBuild{Job: j.ID, Commit: fsm.Commit{Repo: "acme/deploy", SHA: "d"}}
		},
	}
	result := make(chan error)
	go func() { result <- s.Run(ctx) }()
	for _, changed := l.watch(); !done(); _, changed = l.watch() {
		<-changed
	}
	cancel()
	if err := <-result; err != nil {
		t.Error(err)
	}
}

func TestUnreadableRemoteIsRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t)
		var tries [3]int
		l.lead(t, func(_ context.Context, j *fsm.Job) bool {
			tries[j.ID.Seq]++
			return j.ID.Seq == 1 && tries[1] == 3
		}, func() bool { return l.job(2).Status.Terminal() })
		if a, b := l.job(1), l.job(2); a.Status != fsm.Passed || b.Cause != fsm.CauseCheckout || tries != [3]int{0, 3, maxTries} {
			t.Errorf("the jobs are %s and %s (%s) after %v tries", a.Status, b.Status, b.Cause, tries[1:])
		}
	})
}

func TestNextLeaderStartsTheRemainingBuilds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t)
		l.lead(t, func(ctx context.Context, j *fsm.Job) bool {
			if j.ID.Seq == 1 { // hangs, and must not delay the other job
				<-ctx.Done()
			}
			return ctx.Err() == nil
		}, func() bool { return l.job(2).Status.Terminal() })
		if status := l.job(1).Status; status != fsm.Queued {
			t.Fatalf("the interrupted job is %s", status)
		}
		l.lead(t, func(context.Context, *fsm.Job) bool { return true }, func() bool { return l.job(1).Status.Terminal() })
		if state, _ := l.watch(); state.BuildCount() != 3 || l.job(1).Downstream != 3 || l.job(2).Downstream != 2 {
			t.Errorf("%d builds; the jobs started %d and %d", state.BuildCount(), l.job(1).Downstream, l.job(2).Downstream)
		}
	})
}

func TestTriggerWaitsDuringOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLeader(t)
		l.failure = "errno=Connection refused"
		back := time.Now().Add(25 * time.Minute)

		l.lead(t, func(_ context.Context, j *fsm.Job) bool {
			return j.ID.Seq == 1 && time.Now().After(back)
		}, func() bool { return l.job(2).Status.Terminal() })

		if a, b := l.job(1), l.job(2); a.Status != fsm.Passed || b.Cause != fsm.CauseCheckout {
			t.Errorf("the jobs are %s and %s (%s)", a.Status, b.Status, b.Cause)
		}
	})
}

func TestDelayOfRemoteIsRecorded(t *testing.T) {
	for name, responds := range map[string]func(try int) bool{
		"down": func(try int) bool { return try > 1 },
		"slow": func(int) bool {
			time.Sleep(2 * slowRead)
			return true
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			l := newLeader(t)
			tries := 0

			l.lead(t, func(_ context.Context, j *fsm.Job) bool {
				if j.ID.Seq == 2 {
					return true
				}
				tries++
				return responds(tries)
			}, func() bool { return l.job(1).Status.Terminal() })

			if a, b := l.job(1), l.job(2); a.Status != fsm.Passed || !a.Delayed || b.Delayed {
				t.Errorf("%s: the first job is %s, and Delayed is %t and %t", name, a.Status, a.Delayed, b.Delayed)
			}
		})
	}
}
