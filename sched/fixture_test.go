package sched

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fakeLog is a single-node Raft log that applies each proposal immediately.
type fakeLog struct {
	mu               sync.Mutex
	state            *fsm.State
	changed          chan struct{}
	departed         []fsm.NodeID
	err              error // if set, every proposal fails with it
	partitioned      bool  // all proposals except AddBuild block
	maxCommand       int   // maximum size of a command, in bytes
	rejectPlans      bool  // simulates a node too old to read plans
	rejectCommitText bool  // simulates a node too old to read Outcome.Text

	startDelay time.Duration // before a StartAttempt is applied
}

func newFakeLog() *fakeLog {
	return &fakeLog{state: fsm.New(), changed: make(chan struct{}), maxCommand: 1 << 30}
}

func (l *fakeLog) Watch() (*fsm.State, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state, l.changed
}

func (l *fakeLog) Departed() ([]fsm.NodeID, <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.departed, l.changed
}

func (l *fakeLog) ProposeAll(ctx context.Context, commands []fsm.Command) ([]fsm.Result, error) {
	if len(commands) > 0 && commands[0].StartAttempt != nil {
		time.Sleep(l.startDelay)
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.partitioned && commands[0].AddBuild == nil {
		l.mu.Unlock()
		defer l.mu.Lock()
		if ctx.Err() != nil {
			select {} // the caller would otherwise retry forever
		}
		<-ctx.Done()
		return nil, ctx.Err()
	}
	if l.err != nil {
		return nil, l.err
	}
	results := make([]fsm.Result, len(commands))
	next := l.state
	for i := range commands {
		commands[i].At = time.Now()
		if data, err := fsm.EncodeCommand(commands[i]); err != nil || len(data) > l.maxCommand {
			results[i].Err = errors.Join(err, fsm.ErrTooLarge)
			continue
		}
		if f := commands[i].FinishAttempt; f != nil &&
			(l.rejectPlans && f.Outcome.Plan != nil || l.rejectCommitText && f.Outcome.Text != nil) {
			results[i].Err = fmt.Errorf("%w: upgrade node n3", fsm.ErrVersionTooNew)
			continue
		}
		var applied []fsm.Result
		next, applied = fsm.Apply(next, next.Index()+1, 1, commands[i:i+1])
		results[i] = applied[0]
	}
	l.state = next
	close(l.changed)
	l.changed = make(chan struct{})
	return results, next.Verify()
}

func (l *fakeLog) partition() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.partitioned = true
}

func (l *fakeLog) failWith(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.err = err
}

// fixture is a leading Dispatcher in virtual time. As on a real network, the nodes' streams do not break by
// themselves when leadership ends.
type fixture struct {
	t       *testing.T
	log     *fakeLog
	d       *Dispatcher
	clock   offsetClock        // offset by a simulated pause, in nanoseconds
	resign  context.CancelFunc // ends the leadership
	leading sync.WaitGroup
}

func withFixture(t *testing.T, test func(t *testing.T, f *fixture)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLog()
		f := &fixture{t: t, log: l, d: newDispatcher(l)}
		f.d.cfg.Now = f.clock.now
		var ctx context.Context
		ctx, f.resign = context.WithCancel(t.Context())
		f.leading.Go(func() {
			if err := f.d.Lead(ctx); err != nil {
				t.Error(err)
			}
		})
		defer f.endLeadership()
		synctest.Wait()
		test(t, f)
	})
}

func newDispatcher(l *fakeLog) *Dispatcher {
	return NewDispatcher(Config{States: l, Proposer: l, Membership: l, Now: time.Now, Log: slog.New(slog.DiscardHandler)})
}

// endLeadership ends the leadership and checks that nothing delays it.
func (f *fixture) endLeadership() {
	f.t.Helper()
	start := time.Now()
	f.resign()
	f.leading.Wait()
	if took := time.Since(start); took > 0 {
		f.t.Errorf("the leadership took %s to end", took)
	}
}

func (f *fixture) push(sha string) {
	f.t.Helper()
	if err := f.log.push(f.t.Context(), fsm.Commit{Repo: "acme/api", SHA: sha}); err != nil {
		f.t.Fatal(err)
	}
}

func (l *fakeLog) push(ctx context.Context, c fsm.Commit) error {
	results, err := l.ProposeAll(ctx, []fsm.Command{{AddBuild: &fsm.AddBuild{Key: c.Key(), Commit: c}}})
	if err != nil {
		return err
	}
	return results[0].Err
}

func (f *fixture) job(id string) *fsm.Job {
	f.t.Helper()
	synctest.Wait()
	key, err := fsm.ParseJobID(id)
	if err != nil {
		f.t.Fatal(err)
	}
	state, _ := f.log.Watch()
	j, ok := state.Job(key)
	if !ok {
		f.t.Fatalf("no job %s", id)
	}
	return j
}

// streamTimeout limits a stream's life in virtual time, so that a test that waits for a missing message fails
// instead of hanging.
const streamTimeout = time.Hour

// fakeNode is the node's end of a stream, driven by the test.
type fakeNode struct {
	link.NodeStream
	t       *testing.T
	ended   chan error                    // the result of Serve
	set     *link.Wanted                  // the newest set that waitAssignments has not returned yet
	works   map[fsm.AttemptRef]*link.Work // all Work received so far
	beats   uint64
	reports uint64
}

func (f *fixture) dial(hello link.Hello) *fakeNode {
	f.t.Helper()
	n := f.open(hello.Node.ID)
	n.send(&link.Up{Hello: &hello})
	return n
}

// open opens a stream without sending a hello.
func (f *fixture) open(id fsm.NodeID) *fakeNode {
	f.t.Helper()
	ctx, cancel := context.WithTimeout(f.t.Context(), streamTimeout)
	node, leader, err := link.Pipe(ctx)
	if err != nil {
		f.t.Fatal(err)
	}
	n := &fakeNode{NodeStream: node, t: f.t, ended: make(chan error, 1), works: make(map[fsm.AttemptRef]*link.Work)}
	var serving sync.WaitGroup
	serving.Go(func() {
		defer cancel() // as gRPC does when a handler has returned
		n.ended <- link.ServeChecked(ctx, f.d, id, leader)
	})
	return n
}

func (n *fakeNode) send(up *link.Up) {
	n.t.Helper()
	if err := n.Send(up); err != nil {
		n.t.Fatal(err)
	}
}

// beat sends a heartbeat and returns the silent nodes from the leader's response.
func (n *fakeNode) beat() map[fsm.NodeID]time.Duration {
	n.t.Helper()
	n.beats++
	n.send(&link.Up{Beat: &link.Beat{Seq: n.beats}})
	for {
		if d := n.receive(); d.Beat == n.beats {
			return d.Silent
		}
	}
}

func (n *fakeNode) receive() *link.Down {
	n.t.Helper()
	d, err := n.Recv()
	if err != nil {
		n.t.Fatal(err)
	}
	if d.Desired != nil {
		n.set = d.Desired
		for _, a := range n.set.Attempts {
			if a.Work != nil {
				n.works[a.Ref] = a.Work
			}
		}
	}
	return d
}

// waitAssignments waits for a set of assignments of the given size. The set may have arrived earlier, with another
// response.
func (n *fakeNode) waitAssignments(size int) []link.Assignment {
	n.t.Helper()
	for n.set == nil || len(n.set.Attempts) != size {
		n.receive()
	}
	set := n.set.Attempts
	n.set = nil
	return set
}

// report sends one report and waits for its acknowledgement.
func (n *fakeNode) report(r link.Report) link.Ack {
	n.t.Helper()
	n.reports++
	r.ID = n.reports
	n.send(&link.Up{Reports: []link.Report{r}})
	for {
		for _, ack := range n.receive().Acks {
			if ack.ID == r.ID {
				return ack
			}
		}
	}
}

// waitEnd waits for the stream to end, and checks that it does so immediately.
func (n *fakeNode) waitEnd() error {
	n.t.Helper()
	start := time.Now()
	err := <-n.ended
	if took := time.Since(start); took > 0 {
		n.t.Errorf("the stream took %s to end", took)
	}
	return err
}

func finishReport(ref fsm.AttemptRef, o fsm.Outcome) link.Report {
	return link.Report{Ref: ref, Outcome: &o}
}

func hello(id string, incarnation uint64, runs ...fsm.AttemptRef) link.Hello {
	return link.Hello{Runs: runs, Node: fsm.Node{ID: fsm.NodeID(id), Name: id, Incarnation: incarnation,
		Capacity: pipeline.Resources{CPU: 2000, Memory: 4 << 30}}}
}

var onePlan = fsm.Outcome{
	Status: fsm.Passed,
	Plan:   &pipeline.Pipeline{Jobs: []pipeline.Job{{Name: "test", Resources: pipeline.Resources{CPU: 1000}}}},
}
