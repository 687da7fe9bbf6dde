package runner

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// monitor is a mutex with change notification, for tests that wait on the state of a fake.
type monitor struct {
	mu      sync.Mutex
	changed chan struct{}
}

func (m *monitor) update(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn()
	if m.changed != nil {
		close(m.changed)
	}
	m.changed = make(chan struct{})
}

// check calls fn with the lock held.
func (m *monitor) check(fn func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	fn()
}

// testTimeout is far longer than any wait should take.
const testTimeout = 2 * time.Minute

// await waits until ok returns true. It calls ok with the lock held.
func (m *monitor) await(t *testing.T, description string, ok func() bool) {
	t.Helper()
	limit := time.After(testTimeout)
	for {
		m.mu.Lock()
		if ok() {
			m.mu.Unlock()
			return
		}
		if m.changed == nil {
			m.changed = make(chan struct{})
		}
		changed := m.changed
		m.mu.Unlock()
		select {
		case <-changed:
		case <-time.After(5 * time.Millisecond): // ok may also read state that this monitor does not guard
		case <-limit:
			t.Fatalf("timed out waiting for %s", description)
		}
	}
}

// fakeLeader is the leader's end of a real link over an in-memory pipe.
type fakeLeader struct {
	monitor
	index           uint64
	attempts        []link.Assignment
	stale           map[fsm.AttemptRef]bool
	noReportAcks    bool          // record reports but do not acknowledge them
	noHeartbeatAcks bool          // do not acknowledge heartbeats
	lost            time.Duration // the granted timeout; 0 as from an earlier release
	reserved        bool          // confirm the node's reservation
	unreachable     bool          // refuse new streams
	disconnect      context.CancelFunc
	hellos          []link.Hello
	reports         []link.Report
	acks            []link.Ack
	beat            uint64
	load            link.Load // from the last heartbeat
	loadAtReport    link.Load // the value of load when the last report arrived
	beats           uint64    // number of heartbeats received
	images          []string  // from the last hello or heartbeat that listed them
}

func newFakeLeader() *fakeLeader { return &fakeLeader{stale: map[fsm.AttemptRef]bool{}, index: 100} }

func (l *fakeLeader) Run(ctx context.Context, session link.Session) error {
	for ctx.Err() == nil {
		l.mu.Lock()
		unreachable := l.unreachable
		l.mu.Unlock()
		if !unreachable {
			l.stream(ctx, session)
		}
		backoff.Sleep(ctx, 10*time.Millisecond)
	}
	return nil
}

func (l *fakeLeader) stream(ctx context.Context, session link.Session) {
	ctx, cancel := context.WithCancel(ctx)
	ns, ls, err := link.Pipe(ctx)
	if err != nil {
		panic(err)
	}
	l.update(func() { l.disconnect, l.acks, l.beat = cancel, nil, 0 })
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() { _ = link.ServeChecked(ctx, l, "n1", ls); cancel() })
	_ = session(ctx, ns)
}

// Serve implements link.Handler.
func (l *fakeLeader) Serve(ctx context.Context, _ fsm.NodeID, s link.Stream) error {
	up, err := s.Recv()
	if err != nil {
		return err
	}
	l.update(func() { l.hellos, l.images = append(l.hellos, *up.Hello), up.Hello.Images })
	l.handle(up)
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() {
		for {
			up, err := s.Recv()
			if err != nil {
				return
			}
			l.handle(up)
		}
	})
	described := map[fsm.AttemptRef]bool{}
	for sent := uint64(0); ; {
		l.mu.Lock()
		down := &link.Down{Beat: l.beat, Acks: l.acks, Lost: l.lost, Interval: l.lost / 5, Reserved: l.reserved && sent != l.index}
		l.beat, l.acks = 0, nil
		if sent != l.index {
			sent = l.index
			down.Desired = &link.Wanted{Index: sent}
			for _, a := range l.attempts {
				if described[a.Ref] {
					a.Work = nil
				}
				described[a.Ref] = true
				down.Desired.Attempts = append(down.Desired.Attempts, a)
			}
		}
		if l.changed == nil {
			l.changed = make(chan struct{})
		}
		changed := l.changed
		l.mu.Unlock()
		if down.Beat != 0 || down.Desired != nil || len(down.Acks) > 0 {
			if err := s.Send(down); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}

func (l *fakeLeader) handle(up *link.Up) {
	l.update(func() {
		if up.Beat != nil && !l.noHeartbeatAcks {
			l.beat = up.Beat.Seq
		}
		if up.Beat != nil {
			l.load = up.Beat.Load
			l.beats++
			if up.Beat.Images != nil {
				l.images = up.Beat.Images
			}
		}
		for _, r := range up.Reports {
			l.reports = append(l.reports, r)
			l.loadAtReport = l.load
			if l.noReportAcks {
				continue
			}
			l.acks = append(l.acks, link.Ack{ID: r.ID, Stale: l.stale[r.Ref]})
			if r.Outcome != nil && !l.stale[r.Ref] {
				l.index++
				l.attempts = slices.DeleteFunc(l.attempts, func(a link.Assignment) bool { return a.Ref == r.Ref })
			}
		}
	})
}

func (l *fakeLeader) assign(attempts ...link.Assignment) {
	l.update(func() { l.index++; l.attempts = slices.Clone(attempts) })
}

// outcome returns the last outcome reported for an attempt, or nil. The caller holds the lock.
func (l *fakeLeader) outcome(ref fsm.AttemptRef) *fsm.Outcome {
	var o *fsm.Outcome
	for _, r := range l.reports {
		if r.Ref == ref && r.Outcome != nil {
			o = r.Outcome
		}
	}
	return o
}

func (l *fakeLeader) awaitOutcome(t *testing.T, ref fsm.AttemptRef) fsm.Outcome {
	t.Helper()
	var o *fsm.Outcome
	l.await(t, "outcome of "+ref.String(), func() bool { o = l.outcome(ref); return o != nil })
	return *o
}

// fakeExecutor simulates a container engine. Its jobs survive restarts of the runner.
type fakeExecutor struct {
	monitor
	runs            map[fsm.AttemptRef]*fakeRun
	swept           []fsm.AttemptRef
	started         map[fsm.AttemptRef]int
	violations      []string
	ignoreStop      bool // Stop is recorded but does not end the run
	prewarmDisabled bool // set by Stock
}

type fakeRun struct {
	exec     *fakeExecutor
	task     executor.Task
	finished bool
	out      fsm.Outcome
	err      error // returned with out
	ended    chan struct{}
	stops    []time.Duration

	decided []executor.Decision
}

func newFakeExecutor() *fakeExecutor {
	return &fakeExecutor{runs: map[fsm.AttemptRef]*fakeRun{}, started: map[fsm.AttemptRef]int{}}
}

func (e *fakeExecutor) Start(ctx context.Context, t executor.Task) (executor.Run, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	run := &fakeRun{exec: e, task: t, ended: make(chan struct{})}
	e.update(func() {
		for ref, other := range e.runs {
			if ref.Job == t.Ref.Job && !other.finished {
				e.violations = append(e.violations, fmt.Sprintf("%s was started while %s was running", t.Ref, ref))
			}
		}
		if e.started[t.Ref]++; e.started[t.Ref] > 1 {
			e.violations = append(e.violations, fmt.Sprintf("%s was started twice", t.Ref))
		}
		e.runs[t.Ref] = run
	})
	return run, nil
}

func (e *fakeExecutor) Stock(enabled bool) { e.update(func() { e.prewarmDisabled = !enabled }) }

func (e *fakeExecutor) Adopt(_ context.Context, t executor.Task) (executor.Run, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if run := e.runs[t.Ref]; run != nil {
		return run, nil
	}
	return nil, executor.ErrGone
}

func (e *fakeExecutor) Sweep(_ context.Context, keep func(fsm.AttemptRef) bool) error {
	e.mu.Lock()
	var gone []fsm.AttemptRef
	for ref, run := range e.runs {
		if !run.finished {
			gone = append(gone, ref)
		}
	}
	e.mu.Unlock()
	gone = slices.DeleteFunc(gone, keep)
	e.update(func() {
		for _, ref := range gone {
			delete(e.runs, ref)
		}
		e.swept = append(e.swept, gone...)
	})
	return nil
}

// exit ends a run with the given outcome.
func (e *fakeExecutor) exit(ref fsm.AttemptRef, o fsm.Outcome) {
	e.update(func() {
		if run := e.runs[ref]; run != nil && !run.finished {
			run.finished, run.out = true, o
			close(run.ended)
		}
	})
}

func (e *fakeExecutor) awaitRun(t *testing.T, ref fsm.AttemptRef) *fakeRun {
	t.Helper()
	e.await(t, "run of "+ref.String(), func() bool { return e.runs[ref] != nil })
	e.mu.Lock()
	defer e.mu.Unlock()
	return e.runs[ref]
}

func (f *fakeRun) Wait(ctx context.Context) (fsm.Outcome, error) {
	select {
	case <-ctx.Done():
		return fsm.Outcome{}, ctx.Err()
	case <-f.ended:
		return f.out, f.err
	}
}

func (f *fakeRun) Stop(_ context.Context, grace time.Duration) error {
	ignore := false
	f.exec.update(func() { f.stops = append(f.stops, grace); ignore = f.exec.ignoreStop })
	if !ignore {
		f.exec.exit(f.task.Ref, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure, ExitCode: 143})
	}
	return nil
}

func (f *fakeRun) Decide(_ context.Context, d executor.Decision) error {
	f.exec.update(func() { f.decided = append(f.decided, d) })
	return nil
}

// fakeCheckout is an in-memory repository.
type fakeCheckout struct {
	content map[string]string
	ensure  func(ctx context.Context) error
}

func (f *fakeCheckout) Ensure(ctx context.Context, _ fsm.Commit) error {
	if f.ensure != nil {
		return f.ensure(ctx)
	}
	return nil
}

func (f *fakeCheckout) ReadFile(_ context.Context, _ fsm.Commit, path string) ([]byte, error) {
	if data, ok := f.content[path]; ok {
		return []byte(data), nil
	}
	return nil, &fs.PathError{Op: "read", Path: path, Err: fs.ErrNotExist}
}

func (f *fakeCheckout) Checkout(context.Context, fsm.Commit, pipeline.Clone, string) error {
	return nil
}

func (f *fakeCheckout) Changed(context.Context, fsm.Commit) ([]string, bool, error) {
	return nil, false, nil
}

func (f *fakeCheckout) Describe(context.Context, fsm.Commit) (message, author string, err error) {
	return "commit subject", "otter", nil
}

func (f *fakeCheckout) ObjectsDir(fsm.Commit) string { return "/objects" }

func (f *fakeCheckout) Have() []string { return []string{"acme/api"} }

// testNode is a Runner under test together with its fakes.
type testNode struct {
	t        *testing.T
	dir      string
	leader   *fakeLeader
	exec     *fakeExecutor
	checkout *fakeCheckout
	adjust   func(*Config)
	probe    func() error // if not nil, replaces the disk probe

	r           *Runner
	stop        func() error
	stopCause   error         // nil for a stop that a restart follows
	done        chan struct{} // closed when Run has returned
	incarnation uint64
}

func newTestNode(t *testing.T) *testNode {
	return &testNode{t: t, dir: t.TempDir(), leader: newFakeLeader(), exec: newFakeExecutor(),
		checkout: &fakeCheckout{content: map[string]string{}}}
}

func (n *testNode) start() {
	n.t.Helper()
	n.incarnation++
	cfg := Config{Dir: n.dir, Cluster: "c", URL: "http://x",
		Node:   fsm.Node{ID: "n1", Name: "one", Incarnation: n.incarnation, Executor: "fake"},
		Leader: n.leader, Checkout: n.checkout, Executor: n.exec, Log: slog.New(slog.DiscardHandler)}
	if n.adjust != nil {
		n.adjust(&cfg)
	}
	r, err := New(cfg)
	if err != nil {
		n.t.Fatal(err)
	}
	if n.probe != nil {
		r.hang.probe = n.probe
	}
	n.r = r
	ctx, cancel := context.WithCancelCause(context.Background())
	var wg sync.WaitGroup
	var result error
	done := make(chan struct{})
	wg.Go(func() { defer close(done); result = r.Run(ctx) })
	n.done = done
	n.stop = sync.OnceValue(func() error { cancel(n.stopCause); wg.Wait(); return result })
	n.t.Cleanup(func() { _ = n.stop() })
}

func (n *testNode) shutdown() {
	n.t.Helper()
	if err := n.stop(); err != nil {
		n.t.Fatalf("run: %v", err)
	}
	n.exec.mu.Lock()
	defer n.exec.mu.Unlock()
	for _, violation := range n.exec.violations {
		n.t.Error(violation)
	}
}

// awaitAllClosed waits until every attempt is closed.
func (n *testNode) awaitAllClosed() {
	n.t.Helper()
	n.leader.await(n.t, "all attempts to be closed", func() bool {
		n.r.mu.Lock()
		defer n.r.mu.Unlock()
		return len(n.r.attempts) == 0
	})
}

func commit() fsm.Commit {
	return fsm.Commit{Repo: "acme/api", SHA: "0123456789abcdef0123456789abcdef01234567", Ref: "refs/heads/main", Event: fsm.EventPush}
}

func job(r fsm.AttemptRef, change ...func(*pipeline.Job)) link.Assignment {
	spec := &pipeline.Job{Name: "test", Image: "alpine", Env: map[string]string{"A": "b", "CI": "no"},
		Steps: []pipeline.Step{{Name: "s", Command: []string{"true"}}}}
	for _, fn := range change {
		fn(spec)
	}
	return link.Assignment{Ref: r, Work: &link.Work{Kind: fsm.KindRun, Name: "test", Commit: commit(), Spec: spec}}
}

func failOnLoss(j *pipeline.Job) { j.OnNodeLoss = pipeline.NodeLossFail }
