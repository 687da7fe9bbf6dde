package sched

import (
	"context"
	"errors"
	"io"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

// The normal path: a hello, the plan job, one job, and their acknowledgements.
func TestBuildOverStream(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		f.push("aaaa")
		plan := n.waitAssignments(1)[0]
		if plan.Work == nil || plan.Work.Kind != fsm.KindPlan || plan.Work.Commit.SHA != "aaaa" {
			t.Fatalf("unexpected work for the plan job: %+v", plan.Work)
		}
		if ack := n.report(finishReport(plan.Ref, onePlan)); ack.Stale {
			t.Fatal("the plan was rejected")
		}
		job := n.waitAssignments(1)[0]
		if job.Ref.Job.String() != "1.1" || job.Work == nil || job.Work.Spec.Name != "test" {
			t.Fatalf("unexpected assignment: %+v", job)
		}
		if ack := n.report(link.Report{Ref: job.Ref, Started: true}); ack.Stale {
			t.Fatal("the start report was rejected")
		}
		if j := f.job("1.1"); j.Status != fsm.Running {
			t.Fatalf("the job is %s", j.Status)
		}
		if ack := n.report(finishReport(job.Ref, fsm.Outcome{Status: fsm.Passed})); ack.Stale {
			t.Fatal("the result was rejected")
		}
		if j := f.job("1.1"); j.Status != fsm.Passed {
			t.Fatalf("the job is %s", j.Status)
		}
		stale := job.Ref
		stale.N++
		if ack := n.report(finishReport(stale, fsm.Outcome{Status: fsm.Failed})); !ack.Stale {
			t.Fatal("a result with the wrong attempt number was accepted")
		}
	})
}

// Assignments are split across messages, because pipeline files can be large.
func TestLargeAssignmentsAreSplit(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		const builds = 6
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		for i := range builds {
			f.push(strconv.Itoa(i))
		}
		large := strings.Repeat("x", 7<<20)
		for _, plan := range n.waitAssignments(builds) {
			p := &pipeline.Pipeline{Jobs: []pipeline.Job{{
				Name: "test", Env: map[string]string{"LARGE": large}, Resources: pipeline.Resources{CPU: 100},
			}}}
			n.report(finishReport(plan.Ref, fsm.Outcome{Status: fsm.Passed, Plan: p}))
		}
		for len(n.works) < 2*builds {
			n.receive()
		}
		for ref, w := range n.works {
			if w.Spec != nil && w.Spec.Env["LARGE"] != large {
				t.Errorf("%s arrived with an incomplete spec", ref)
			}
		}
	})
}

// A silent node gets no new jobs after 6 s, and its attempts are lost after 15 s, even though its stream is still
// open.
func TestSilentNodeIsLost(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		silent := f.dial(hello("n1", 1))
		silent.waitAssignments(0)
		f.push("aaaa")
		silent.waitAssignments(1)
		start := time.Now()
		time.Sleep(7 * time.Second)
		f.push("bbbb")
		if j := f.job("2.0"); j.Status != fsm.Queued {
			t.Errorf("a suspect node was given a job: %s", j.Status)
		}
		n2 := f.dial(hello("n2", 1))
		n2.waitAssignments(1)
		for f.job("1.0").Losses() == 0 {
			time.Sleep(100 * time.Millisecond)
			n2.beat()
		}
		if after := time.Since(start); after < 15*time.Second || after > 16*time.Second {
			t.Errorf("lost after %s", after)
		}
		if a, _ := f.job("1.0").Current(); a.Node != "n2" {
			t.Errorf("the job runs on %s, want n2", a.Node)
		}
	})
}

// A partitioned leader stops when its leadership ends, even while a proposal is blocked.
func TestPartitionedLeaderStops(t *testing.T) {
	withFixture(t, func(_ *testing.T, f *fixture) {
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		f.log.partition()
		f.push("aaaa")
		synctest.Wait() // until the leader proposes the plan's placement
	})
}

// If a node dies 12 s before its leader, the next leader continues the node's timeout from the old leader's report.
func TestNextLeaderContinuesLeaseTimeout(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		dead := f.dial(hello("n1", 1))
		dead.waitAssignments(0)
		f.push("aaaa")
		dead.waitAssignments(1)
		died := time.Now()
		dead.Close()
		next := newDispatcher(f.log) // n2's dispatcher
		n2 := f.dial(hello("n2", 1))
		for time.Since(died) < 12*time.Second {
			time.Sleep(2 * time.Second)
			next.ObserveSilence(n2.beat())
		}
		f.endLeadership()
		ctx, resign := context.WithCancel(t.Context())
		f.leading.Go(func() {
			if err := next.Lead(ctx); err != nil {
				t.Error(err)
			}
		})
		for f.job("1.0").Losses() == 0 {
			time.Sleep(100 * time.Millisecond)
		}
		if after := time.Since(died); after < 15*time.Second || after > 16*time.Second {
			t.Errorf("lost after %s", after)
		}
		resign()
	})
}

// After a node restarts, attempts that it never started are requeued immediately without counting a loss. Attempts
// that it kept continue.
func TestRestartedNode(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		f.push("aaaa")
		f.push("bbbb")
		set := n.waitAssignments(2)
		n.Close()
		if err := n.waitEnd(); !errors.Is(err, io.EOF) {
			t.Fatalf("the stream ended with %v", err)
		}
		again := f.dial(hello("n1", 2, set[0].Ref))
		next := again.waitAssignments(2)
		kept, reassigned := next[0], next[1]
		if kept.Ref != set[0].Ref {
			t.Errorf("%s was not kept", set[0].Ref)
		}
		if reassigned.Ref.Job != set[1].Ref.Job || reassigned.Ref.N != 2 {
			t.Errorf("%s was not reassigned: %s", set[1].Ref, reassigned.Ref)
		}
		if f.job("2.0").Losses() != 0 {
			t.Error("a loss was counted")
		}
	})
}

// A node's new stream replaces its old one.
func TestSecondStreamReplacesFirst(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		old := f.dial(hello("n1", 1))
		old.waitAssignments(0)
		fresh := f.dial(hello("n1", 1))
		fresh.waitAssignments(0)
		if err := old.waitEnd(); !errors.Is(err, errReplaced) {
			t.Fatalf("the old stream ended with %v", err)
		}
		f.push("aaaa")
		fresh.waitAssignments(1)
	})
}

// A departed node is removed, and its jobs are requeued.
func TestDepartedNode(t *testing.T) {
	withFixture(t, func(t *testing.T, f *fixture) {
		n := f.dial(hello("n1", 1))
		n.waitAssignments(0)
		f.push("aaaa")
		n.waitAssignments(1)
		n.Close()
		if err := n.waitEnd(); !errors.Is(err, io.EOF) {
			t.Fatalf("the stream ended with %v", err)
		}
		f.log.mu.Lock()
		f.log.departed = []fsm.NodeID{"n1"}
		close(f.log.changed)
		f.log.changed = make(chan struct{})
		f.log.mu.Unlock()
		if j := f.job("1.0"); j.Status != fsm.Queued {
			t.Errorf("the job is %s", j.Status)
		}
		state, _ := f.log.Watch()
		if _, ok := state.Node("n1"); ok {
			t.Error("the node was not removed")
		}
	})
}
