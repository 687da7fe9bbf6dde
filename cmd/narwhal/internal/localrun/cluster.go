package localrun

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/lib/backoff"
	"github.com/codepr/narwhal/internal/origin"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/replica"
	"github.com/codepr/narwhal/runner"
	"github.com/codepr/narwhal/sched"
)

// inProcessCluster is a single-node cluster without a network. It has a node's replica and dispatcher, but a counter in
// place of the Raft log.
//
//	memoryLog ──▶ replica ──▶ dispatcher ◀── pipe ──▶ runner
type inProcessCluster struct {
	replica    *replica.Replica
	proposer   *replica.Proposer
	dispatcher *sched.Dispatcher
}

func newInProcessCluster(log *slog.Logger) *inProcessCluster {
	c := &inProcessCluster{replica: replica.New()}
	c.proposer = replica.NewProposer(&memoryLog{replica: c.replica}, time.Now, nil)
	c.dispatcher = sched.NewDispatcher(sched.Config{
		States: c.replica, Proposer: c.proposer, Membership: fixedMembership{}, Now: time.Now, Log: log,
	})
	return c
}

// memoryLog applies entries in order without storing them.
type memoryLog struct {
	replica *replica.Replica

	mu    sync.Mutex
	index uint64
}

// Apply implements replica.Log.
func (l *memoryLog) Apply(_ context.Context, entry []byte) (uint64, any, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	result, err := l.replica.Apply(l.index, 1, entry)
	return l.index, result, err
}

// fixedMembership tells the dispatcher that no node ever leaves.
type fixedMembership struct{}

func (fixedMembership) Departed() ([]fsm.NodeID, <-chan struct{}) { return nil, nil }

// pipedLeader connects the runner to the dispatcher through an in-memory pipe.
type pipedLeader struct {
	dispatcher *sched.Dispatcher
	node       fsm.NodeID
	facts      checkoutFacts
}

var _ runner.Leader = pipedLeader{}

// Run implements runner.Leader.
func (l pipedLeader) Run(ctx context.Context, session link.Session) error {
	for ctx.Err() == nil {
		if err := l.stream(ctx, session); err != nil {
			return err
		}
		backoff.Sleep(ctx, 10*time.Millisecond) // the dispatcher may not have started yet
	}
	return nil
}

func (l pipedLeader) stream(ctx context.Context, session link.Session) error {
	ctx, cancel := context.WithCancel(ctx)
	var served sync.WaitGroup
	defer served.Wait()
	defer cancel()
	runnerEnd, leaderEnd, err := link.Pipe(ctx)
	if err != nil {
		return err
	}
	served.Go(func() {
		defer cancel()
		_ = link.ServeChecked(ctx, l.dispatcher, l.node, leaderEnd) // an error here also ends the session
	})
	_ = session(ctx, factStream{runnerEnd, l.facts}) // Run reconnects
	return nil
}

// checkoutFacts holds the values for workflows that the local state must not have. With a clone URL, scheduled builds
// would build the remote's commit. With a base commit, path filters would not always match.
type checkoutFacts struct {
	site    origin.Site
	base    string // the base branch of a pull request
	baseSHA string
	refused jobspec.DockerRefusals
}

// factStream adds the facts to the assignments of workflows.
type factStream struct {
	link.NodeStream
	checkoutFacts
}

// Recv implements link.NodeStream.
func (s factStream) Recv() (*link.Down, error) {
	down, err := s.NodeStream.Recv()
	if err != nil || down.Desired == nil {
		return down, err
	}
	for _, a := range down.Desired.Attempts {
		if a.Work != nil && a.Work.Workflow != nil {
			run := &a.Work.Workflow.Run
			run.ServerURL, run.APIURL, run.Repository = s.site.WebURL, s.site.APIURL, s.site.Path
			run.BaseSHA, a.Work.Workflow.Actions.Refused = s.baseSHA, s.refused
		}

		// The checkout of a pull request then has its base branch.
		if w := a.Work; w != nil && w.Kind == fsm.KindRun && w.Commit.Event == fsm.EventPullRequest && s.baseSHA != "" {
			w.Commit.Base = s.base
			w.Commit.Before = s.baseSHA
		}
	}
	return down, nil
}
