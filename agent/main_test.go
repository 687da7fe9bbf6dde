package agent

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const testTimeout = 2 * time.Minute

// fakeLog is an in-memory, single-node log around the real state machine. If fault is set, it is called before each
// command and can fail it.
type fakeLog struct {
	mu       sync.Mutex
	state    *fsm.State
	index    uint64
	fault    func(fsm.Command) error
	changed  chan struct{}
	commands []fsm.Command
}

func newFakeLog() *fakeLog {
	return &fakeLog{state: fsm.New(), changed: make(chan struct{})}
}

func (l *fakeLog) Propose(ctx context.Context, cmd fsm.Command) (fsm.Result, error) {
	if err := ctx.Err(); err != nil {
		return fsm.Result{}, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.fault != nil {
		if err := l.fault(cmd); err != nil {
			return fsm.Result{}, err
		}
	}
	l.index++
	next, results := fsm.Apply(l.state, l.index, 1, []fsm.Command{cmd})
	l.state = next
	l.commands = append(l.commands, cmd)
	close(l.changed)
	l.changed = make(chan struct{})
	return results[0], nil
}

// plan creates and plans a build of c, with a schedule for c's branch.
func (l *fakeLog) plan(t *testing.T, c fsm.Commit) {
	t.Helper()
	must := func(cmd fsm.Command) fsm.Result {
		t.Helper()
		cmd.At = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)
		result, err := l.Propose(t.Context(), cmd)
		if err != nil || result.Err != nil {
			t.Fatal(err, result.Err)
		}
		return result
	}
	must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n1", Incarnation: 1}}})
	job := fsm.JobID{Build: must(addBuild(c)).Build}
	must(fsm.Command{AssignJob: &fsm.AssignJob{Job: job, N: 1, Node: "n1", Incarnation: 1}})
	j, _ := l.current().Job(job)
	a, _ := j.Current()
	must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{
		Ref: fsm.AttemptRef{Job: job, N: 1, Token: a.Token},
		Outcome: fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{
			Jobs:      []pipeline.Job{{Name: "a", Steps: []pipeline.Step{{Name: "s"}}}},
			Schedules: []pipeline.Schedule{{Cron: "0 3 * * *", Timezone: "UTC", Branch: c.Branch()}},
		}},
	}})
}

// scheduled returns the branches that have schedules.
func (l *fakeLog) scheduled() (branches []string) {
	for s := range l.current().Schedules() {
		branches = append(branches, s.Branch)
	}
	return branches
}

func (l *fakeLog) current() *fsm.State {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}

func (l *fakeLog) superseded(d Deletion) bool {
	return l.current().Superseded(d.Repo, d.Branch, d.Head)
}

func (l *fakeLog) setFault(f func(fsm.Command) error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.fault = f
}

// waitFor blocks until the state satisfies cond.
func (l *fakeLog) waitFor(ctx context.Context, cond func(*fsm.State) bool) error {
	for {
		l.mu.Lock()
		state, changed := l.state, l.changed
		l.mu.Unlock()
		if cond(state) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (l *fakeLog) mustWaitFor(t *testing.T, description string, cond func(*fsm.State) bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testTimeout)
	defer cancel()
	if err := l.waitFor(ctx, cond); err != nil {
		t.Fatalf("waiting until %s: %v (builds: %d)", description, err, l.builds())
	}
}

func (l *fakeLog) builds() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state.BuildCount()
}

// has reports whether commit n has a build.
func (l *fakeLog) has(n int) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return hasBuild(n)(l.state)
}

// applied returns the index of the last command.
func (l *fakeLog) applied() uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.index
}

// Wait implements Outbox.
func (l *fakeLog) Wait(ctx context.Context, after uint64) (transitions []fsm.Transition, err error) {
	err = l.waitFor(ctx, func(s *fsm.State) bool {
		for t := range s.Outbox(after) {
			transitions = append(transitions, t)
		}
		return len(transitions) > 0
	})
	return transitions, err
}

var errDown = errors.New("down")

func discardLog() *slog.Logger { return slog.New(slog.DiscardHandler) }

// runInBackground runs a loop until stop is called or the test ends.
func runInBackground(t *testing.T, run func(context.Context) error) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	var err error
	wg.Go(func() { err = run(ctx) })
	stop = sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		if err != nil {
			t.Errorf("Run: %v", err)
		}
	})
	t.Cleanup(stop)
	return stop
}

func testCommit(n int) fsm.Commit {
	return fsm.Commit{
		Repo: "acme/api.v2", CloneURL: "https://github.com/acme/api.v2.git", Event: fsm.EventPush,
		SHA: sha(n), Ref: "refs/heads/main", Message: "change it", Author: "otter",
	}
}

func sha(n int) string {
	const digits = "0123456789abcdef"
	b := []byte("1000000000000000000000000000000000000000")
	for i := len(b) - 1; n > 0; i, n = i-1, n/16 {
		b[i] = digits[n%16]
	}
	return string(b)
}
