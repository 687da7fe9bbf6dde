package main

import (
	"context"
	"errors"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/junit"
	"github.com/codepr/narwhal/replica"
)

// lead is what this node does while it leads; all of it has ended before another
// leadership begins.
func (n *node) lead(ctx context.Context) error {
	select {
	case <-n.cluster.Ready():
	case <-ctx.Done(): // it could not start
		return nil
	}
	return n.cluster.WhileLeader(ctx, func(ctx context.Context, term uint64) error {
		n.log.Info("this node leads", "term", term)
		n.ledTerm.Store(term)
		n.turns.lead(term)
		if err := n.raiseEpoch(ctx); err != nil {
			return err
		}
		tenure := newStage(ctx, "leader")
		tenure.start("dispatcher", n.dispatcher.Lead)
		tenure.start("mender", n.mender().Run)
		tenure.start("sinks", n.setSinks)
		tenure.start("notices", n.notices.Run)
		tenure.start("state version", n.raiseVersion)
		back := make(chan struct{}, 1)
		if n.cfg.catchUp {
			tenure.start("returning nodes", func(ctx context.Context) error { return n.watchReturns(ctx, back) })
			tenure.start("heads", n.headsWatcher(back).Run)
		}
		if n.bucket != nil {
			tenure.start("bucket's sweeper", n.sweeper().Run)
		}
		if n.publisher != nil {
			consumer, err := n.consumer()
			if err != nil {
				return err
			}
			consumer.Back = back
			id := n.cluster.Identity()
			events := &agent.Events{
				Cluster: id.ClusterID, Series: id.Series(), Publisher: n.publisher, Outbox: replica.Outbox{Replica: n.replica},
				Proposer: n.proposer, Tests: n.tests, Metrics: n.metrics, Log: n.log.With("part", "agent"),
			}
			tenure.start("consumer", consumer.Run)
			tenure.start("events", events.Run)
		}
		err := runStages(ctx, tenure)
		n.log.Info("this node leads no more", "term", term)
		return err
	})
}

// backlogApplied reports whether lead has started in the current term. It starts after a Raft
// barrier, so all entries of earlier terms are applied by then.
func (n *node) backlogApplied() bool {
	_, term, ok := n.cluster.Leader()
	return ok && term == n.ledTerm.Load()
}

// raiseEpoch makes fence tokens grow over a recovery, which may have lost log
// entries and gives their indexes out again.
func (n *node) raiseEpoch(ctx context.Context) error {
	generation := n.cluster.Identity().Generation
	if generation <= n.replica.State().Epoch() {
		return nil
	}
	_, err := n.proposer.Propose(ctx, fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: generation}})
	return err
}

// raiseVersion has new things be done once all nodes can apply them: at once in a cluster
// of this version, after an upgrade's last node in another.
func (n *node) raiseVersion(ctx context.Context) error {
	for {
		_, changed := n.cluster.Watch()
		version, _ := oldest{n.cluster, n.replica.State}.limit()
		if was := n.replica.State().Version(); was < version {
			_, err := n.proposer.Propose(ctx, fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: version}})
			switch {
			case err == nil:
				n.log.Info("all nodes can apply what is new", "state_version", version, "was", was)
			case !errors.Is(err, fsm.ErrHeldBack): // an old node came in between
				return err
			}
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// setSinks brings the state up to whether events are wanted, and waits.
func (n *node) setSinks(ctx context.Context) error {
	want := fsm.SetSinks{Events: n.publisher != nil}
	if n.replica.State().Sinks() != want {
		if _, err := n.proposer.Propose(ctx, fsm.Command{SetSinks: &want}); err != nil {
			return err
		}
	}
	<-ctx.Done()
	return nil
}

// tests is what an attempt said of its tests, with those that are flaky by what other
// runs of the commit said.
func (n *node) tests(job fsm.JobID, attempt int) *fsm.TestReport {
	s := n.replica.State()
	j, ok := s.Job(job)
	if !ok || attempt < 1 || attempt > len(j.Attempts) || j.Attempts[attempt-1].Tests == nil {
		return nil
	}
	report := *j.Attempts[attempt-1].Tests
	if b, ok := s.Build(job.Build); ok {
		report.Flaky = junit.RunsOf(s, b).Flaky(j.Name, report)
	}
	return &report
}

// metrics is what the nodes said of their load with their last beat.
func (n *node) metrics() []agent.NodeMetrics {
	loads, err := n.dispatcher.Loads()
	if err != nil {
		return nil // another node leads by now
	}
	s := n.replica.State()
	var out []agent.NodeMetrics
	for id, l := range loads {
		if known, ok := s.Node(id); ok {
			out = append(out, agent.NodeMetrics{
				Node: id, Name: known.Name, CPU: l.CPU * 1000 / float64(max(known.Capacity.CPU, 1)),
				Memory: l.Memory, Running: l.Running, At: time.Now().UTC(),
			})
		}
	}
	return out
}
