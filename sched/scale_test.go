package sched

import (
	"fmt"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

const (
	scaleWorkers = 1000
	scaleQueued  = 10_000
)

// largeCluster has scaleWorkers workers with room for one job each. Its jobs are from 20 repositories, and have waited
// long enough to have nodes reserved.
type largeCluster struct {
	b     *testing.B
	state *fsm.State
	now   time.Time
	term  *term
}

// newLargeCluster gives the first busy workers a job, and queues scaleQueued more.
func newLargeCluster(b *testing.B, busy int, job pipeline.Job) *largeCluster {
	c := &largeCluster{b: b, state: fsm.New(), now: time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)}
	c.term = newTerm(NewLeases(c.state, time.Hour, time.Hour, c.now), c.now)
	c.apply(raiseVersion)
	c.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "planner", PlanOnly: true}}})
	for i := range (busy + scaleQueued) / 10 {
		c.addBuild(i, job)
	}
	c.addWorkers(workerToken("ci", fsm.TrustRepository), scaleWorkers)
	for i := range busy {
		id := fsm.JobID{Build: fsm.BuildID(i/10 + 1), Seq: uint32(i%10 + 1)}
		node := fsm.NodeID(fmt.Sprintf("worker_ci%04d", i))
		c.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: node, Incarnation: 1}})
	}
	c.now = c.now.Add(time.Minute)
	return c
}

func (c *largeCluster) apply(command fsm.Command) {
	command.At = c.now
	var results []fsm.Result
	if c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, []fsm.Command{command}); results[0].Err != nil {
		c.b.Fatal(results[0].Err)
	}
}

func (c *largeCluster) addBuild(i int, job pipeline.Job) {
	commit := fsm.Commit{Repo: fmt.Sprintf("acme/r%d", i%20), SHA: fmt.Sprint(i)}
	c.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: commit.Key(), Commit: commit}})
	id := fsm.JobID{Build: fsm.BuildID(i + 1)}
	c.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: id, N: 1, Node: "planner"}})
	plan := &pipeline.Pipeline{}
	for k := range 10 {
		job.Name = fmt.Sprint(k)
		plan.Jobs = append(plan.Jobs, job)
	}
	ref := fsm.AttemptRef{Job: id, N: 1, Token: fsm.Token{Index: c.state.Index()}}
	c.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: ref, Outcome: fsm.Outcome{Status: fsm.Passed, Plan: plan}}})
}

func (c *largeCluster) addWorkers(token *fsm.WorkerToken, count int) {
	c.apply(addToken(token))
	for i := range count {
		h := workerHello(token, fmt.Sprintf("%s%04d", token.Name, i))
		c.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: h.Node}})
		c.term.leases.Hello(&h, c.now)
	}
}

var fillsWorker = pipeline.Job{Image: "alpine", Timeout: time.Hour, Resources: pipeline.Resources{CPU: 2000, Memory: 1 << 30}}

// BenchmarkRound measures one round of the leader's loop in a large cluster.
func BenchmarkRound(b *testing.B) {
	for _, c := range []struct {
		name              string
		free, forkWorkers int
	}{
		{name: "all busy"},
		{name: "10 free", free: 10},
		{name: "all free", free: scaleWorkers},
		{name: "10 free and 100 for forks", free: 10, forkWorkers: 100},
	} {
		b.Run(c.name, func(b *testing.B) {
			cluster := newLargeCluster(b, scaleWorkers-c.free, fillsWorker)
			cluster.addWorkers(workerToken("forks", fsm.TrustFork), c.forkWorkers)
			for b.Loop() {
				if commands, _ := cluster.term.decide(cluster.state, nil, cluster.now); len(commands) != c.free {
					b.Fatalf("%d commands, want %d", len(commands), c.free)
				}
			}
		})
	}
}

// BenchmarkHeartbeat measures the response to a worker's heartbeat, without the transport.
func BenchmarkHeartbeat(b *testing.B) {
	c := newLargeCluster(b, scaleWorkers, fillsWorker)
	for b.Loop() {
		c.term.beat("worker_ci0000", &link.Beat{Seq: 1}, c.now)
	}
}

// BenchmarkWhy measures the explanation for the last job of the queue.
func BenchmarkWhy(b *testing.B) {
	c := newLargeCluster(b, scaleWorkers, fillsWorker)
	j, _ := c.state.Job(fsm.JobID{Build: fsm.BuildID(c.state.BuildCount()), Seq: 10})
	fleet := c.term.leases.Fleet(c.now)
	for b.Loop() {
		Why(c.state, fleet, c.now, j)
	}
}

// BenchmarkWorkerJoins measures how long Apply takes to add a worker while the queue is long.
func BenchmarkWorkerJoins(b *testing.B) {
	for _, auto := range []bool{false, true} {
		b.Run(fmt.Sprintf("auto=%v", auto), func(b *testing.B) {
			c := newLargeCluster(b, scaleWorkers, fillsWorker)
			if auto {
				job := fillsWorker
				job.AutoCPU, job.AutoMemory = true, true
				for range 100 { // a tenth of the queue
					c.addBuild(c.state.BuildCount(), job)
				}
			}
			h := workerHello(workerToken("ci", fsm.TrustRepository), "new")
			for b.Loop() {
				c.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: h.Node}})
			}
		})
	}
}
