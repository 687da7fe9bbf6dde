package node

import (
	"context"
	"slices"
	"time"

	"github.com/codepr/narwhal/agent"
	"github.com/codepr/narwhal/cluster"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/history/testhistory"
	"github.com/codepr/narwhal/internal/lib/stage"
	"github.com/codepr/narwhal/internal/node/trigger"
	"github.com/codepr/narwhal/replica"
	"github.com/codepr/narwhal/sched"
)

// runLeaderLoops calls lead each time this node becomes the leader, until ctx is done. The loops of one term stop before
// those of the next term start.
func (n *node) runLeaderLoops(ctx context.Context) error {
	select {
	case <-n.cluster.Ready():
	case <-ctx.Done(): // the cluster failed to start
		return nil
	}
	return n.cluster.WhileLeader(ctx, n.lead)
}

// lead runs the leader's loops for one term. ctx is canceled when the node loses leadership.
func (n *node) lead(ctx context.Context, term uint64) error {
	n.log.Info("this node leads", "term", term) // the benchmarks count this message
	n.leaderTerm.Store(term)
	n.timeline.setTerm(term)
	n.compareClocksBeforeLeading(ctx)
	if err := n.raiseEpoch(ctx); err != nil {
		return err
	}
	loops := stage.New(ctx, "leader")
	loops.Start("dispatcher", n.dispatcher.Lead)
	loops.Start("handover", n.handOverWhenUnfit)
	loops.Start("vanished workers", n.gateway.Lead)
	loops.Start("mender", n.storage.RepairCluster)
	loops.Start("archived blobs", n.storage.RepairArchived)
	loops.Start("history", n.proposer.archiver.Run)
	loops.Start("pools", n.scalePools)
	loops.Start("sinks", n.setSinks)
	loops.Start("notices", n.notifier.Run)
	loops.Start("state version", n.raiseStateVersion)
	loops.Start("clock steps", n.recordClockSteps)
	loops.Start("sign-in", n.refreshPeople)
	loops.Start("key rotation", n.rotateKeys)
	loops.Start("issuer", n.createIssuerKeys)
	loops.Start("job tokens", n.jobTokens().Run)
	loops.Start("triggers", (&trigger.Starter{
		Watch: n.replica.Watch, Ready: sched.Triggers, Resolve: n.api.ResolveTrigger, Propose: n.proposer.Propose,
	}).Run)
	loops.Start("webhook events", n.updateWebhooks)
	loops.Start("poller", n.runPoller)
	catchUp := make(chan struct{}, 1) // signals that webhooks may have been missed
	if n.cfg.Intake.CatchUp {
		loops.Start("returning nodes", func(ctx context.Context) error { return n.watchReturningNodes(ctx, catchUp) })
		loops.Start("heads", func(ctx context.Context) error { return n.runCatchUp(ctx, catchUp) })
	}
	loops.Start("caches of deleted branches", n.storage.DropBranchCaches)
	if n.bucket != nil {
		loops.Start("bucket's sweeper", n.storage.SweepBucket)
	}
	if n.publisher != nil {
		consumer, err := n.newConsumer()
		if err != nil {
			return err
		}
		consumer.Back = catchUp
		loops.Start("consumer", consumer.Run)
		loops.Start("events", n.newEventPublisher().Run)
	}
	err := stage.Run(ctx, loops)
	n.log.Info("this node is no longer the leader", "term", term)
	return err
}

// backlogApplied reports whether lead has started in the current term. It starts after a Raft barrier, so all entries
// of earlier terms are applied by then.
func (n *node) backlogApplied() bool {
	_, term, ok := n.cluster.Leader()
	return ok && term == n.leaderTerm.Load()
}

// raiseEpoch tells the state that a restore or a recovery may have lost Raft log entries; see fsm.RaiseEpoch.
func (n *node) raiseEpoch(ctx context.Context) error {
	generation := n.cluster.Identity().Generation
	if generation <= n.replica.State().Epoch() {
		return nil
	}

	if generation > 1 {
		version, _ := n.maxStateVersion()
		if raisesVersionWithEpoch(n.cluster.Stats()) {
			version = fsm.StateVersion
		}

		raise := fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: version}}
		if _, err := n.proposer.Propose(ctx, raise); err != nil {
			return err
		}
	}
	if err := n.auditGeneration(ctx); err != nil {
		return err
	}
	_, err := n.proposer.Propose(ctx, fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: generation}})
	return err
}

// awaitEpoch waits until the state records the last restore or recovery. The leader's work that lead does not start must
// call it, or it would act as if no entries were lost. It returns cluster.ErrNotLeader if another node leads.
func (n *node) awaitEpoch(ctx context.Context) error {
	id := n.cluster.Identity()
	for {
		state, applied := n.replica.Watch()
		if id.Generation <= max(state.Epoch(), 1) {
			return nil
		}

		_, membersChanged := n.cluster.Watch()
		if leader, _, ok := n.cluster.Leader(); ok && leader.ID != id.NodeID {
			return cluster.ErrNotLeader
		}

		select {
		case <-applied:
		case <-membersChanged:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// raisesVersionWithEpoch reports whether the leader raises the state version without waiting for older nodes. It does so
// after a restore or a recovery, because only the current version holds deployments. A new generation has one voter, so
// the quorum needs no older node. One that was already added as a non-voter becomes outdated, like those that return later.
func raisesVersionWithEpoch(stats cluster.Stats) bool {
	isOtherVoter := func(s cluster.ServerStats) bool { return s.Voter && s.ID != stats.NodeID }
	return stats.Generation > 1 && !slices.ContainsFunc(stats.Servers, isOtherVoter)
}

// setSinks records in the state whether events should be queued for RabbitMQ, and then waits until ctx is done.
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

// newEventPublisher returns the loop that sends the queued events to RabbitMQ.
func (n *node) newEventPublisher() *agent.Events {
	id := n.cluster.Identity()
	return &agent.Events{
		Cluster: id.ClusterID, Series: id.Series(), Publisher: n.publisher, Outbox: replica.Outbox{Replica: n.replica},
		Proposer: n.proposer, Tests: n.testReport, Metrics: n.nodeMetrics, Log: n.log.With("part", "agent"),
	}
}

// testReport returns an attempt's test report, or nil. It marks flaky tests by comparing with other runs of the commit.
func (n *node) testReport(job fsm.JobID, attempt int) *fsm.TestReport {
	s := n.archivedState(job.Build)
	j, ok := s.Job(job)
	if !ok || attempt < 1 || attempt > len(j.Attempts) || j.Attempts[attempt-1].Tests == nil {
		return nil
	}
	report := *j.Attempts[attempt-1].Tests
	if b, ok := s.Build(job.Build); ok {
		n.readHistory(s, func(v *history.View) {
			report.Flaky = testhistory.Reader{State: s, View: v}.ReadCommit(b).FlakyIn(j, &report)
		})
	}
	return &report
}

// nodeMetrics returns the load that each node reported in its last heartbeat.
func (n *node) nodeMetrics() []agent.NodeMetrics {
	loads, err := n.dispatcher.Loads()
	if err != nil {
		return nil // this node is no longer the leader
	}
	s := n.replica.State()
	var metrics []agent.NodeMetrics
	for id, l := range loads {
		if known, ok := s.Node(id); ok {
			metrics = append(metrics, agent.NodeMetrics{
				Node: id, Name: known.Name, CPU: l.CPU * 1000 / float64(max(known.Capacity.CPU, 1)),
				Memory: l.Memory, Running: l.Running, At: time.Now().UTC(),
			})
		}
	}
	return metrics
}
