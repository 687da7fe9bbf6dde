package autoscale

// This file tests pools together with other features of the scheduler.

import (
	"errors"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

// started reports whether the first job of a build has been given to a node.
func (l *leader) started(build fsm.BuildID) bool {
	j, _ := l.state.Job(fsm.JobID{Build: build, Seq: 1})
	return len(j.Attempts) > 0
}

func (l *leader) onlyWorker() *fsm.Node {
	l.t.Helper()
	n, ok := l.state.Node(workerOf(l.state.Pools()[0].Machines[0].Name))
	if !ok {
		l.t.Fatal("the first machine has no worker")
	}
	return n
}

// serve finishes all jobs once a minute, and calls each before it places the next ones.
func (l *leader) serve(minutes int, each func()) {
	for range minutes {
		each()
		l.finishAll()
		l.place(l.allNodes())
		l.run(time.Minute)
		l.joinAll(machineSize)
	}
}

func TestBusyTrustLevelDoesNotStarveAnother(t *testing.T) {
	l := newLeader(t, testPool("ci", func(p *Pool) { p.Max = 2 }))
	l.queue(4, true, pipeline.Job{})
	l.joinAll(machineSize)
	build := l.queue(1, false, pipeline.Job{})
	l.serve(10, func() { l.queue(4, true, pipeline.Job{}) })
	if !l.started(build) {
		t.Error("later jobs of forks keep all machines")
	}
	if l.creates > 4 {
		t.Errorf("create ran %d times; one machine for the job and one for the forks afterwards are enough", l.creates)
	}
}

func TestOlderJobsKeepTheirMachine(t *testing.T) {
	l := newLeader(t, testPool("ci", func(p *Pool) { p.Max = 1 }))
	l.queue(40, true, pipeline.Job{})
	l.joinAll(machineSize)
	l.queue(1, false, pipeline.Job{})
	if l.serve(10, func() {}); l.creates != 1 {
		t.Errorf("create ran %d times, although a new machine would get the older jobs too", l.creates)
	}
}

func TestLaterPoolMakesRoomIfTheFirstFails(t *testing.T) {
	spot := testPool("spot", nil)
	l := newLeader(t, spot, testPool("regular", func(p *Pool) { p.Min, p.Max = 1, 1 }))
	l.joinAll(machineSize)
	l.queue(1, true, pipeline.Job{})
	l.place(l.allNodes())
	launch := l.scaler.launch
	l.scaler.launch = func(t task) {
		if t.op == opCreate && t.pool.Name == spot.Name {
			l.scaler.obs.finished(result{task: t, err: errors.New("no capacity")}, l.now)
		} else {
			launch(t)
		}
	}
	build := l.queue(1, false, pipeline.Job{})
	if l.serve(10, func() {}); !l.started(build) {
		t.Error("the job still waits, although the second pool's machine is idle")
	}
}

func TestReservedNodeIsNotCapacity(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	gpu := map[string]string{"gpu": "yes"}
	l.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "n2", Incarnation: 1, Capacity: machineSize, Labels: gpu,
	}}})
	l.queue(1, false, pipeline.Job{})
	l.place(l.allNodes())
	l.queue(1, false, pipeline.Job{Labels: gpu, Resources: machineSize})
	l.run(time.Minute)
	l.want("only the node can run the large job", "0/0")
	small := l.queue(1, false, pipeline.Job{})
	if l.place(l.allNodes()); l.started(small) {
		t.Fatal("the node is not reserved for the large job")
	}
	l.run(5 * time.Second)
	l.want("a small job cannot use the rest of the node", "1/1")
}

func TestWorkerThatNeverAcceptsJobs(t *testing.T) {
	for name, start := range map[string]func(l *leader, t task){
		"it is unavailable": func(l *leader, t task) { l.join(t.machine, t.token, machineSize) },
		"it only uses its token": func(l *leader, t task) {
			id := (&fsm.WorkerToken{Digest: digestOf(t.token)}).ID()
			l.apply(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Use: id, Worker: workerOf(t.machine)}})
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLeader(t, testPool("ci", nil))
			l.scaler.Available = func() (map[fsm.NodeID]bool, error) { return nil, nil }
			build := l.queue(8, false, pipeline.Job{})
			for range 360 {
				l.run(10 * time.Second)
				for _, created := range l.machines {
					start(l, created)
				}
			}
			if l.wantWhy(build, "never accepted jobs", false); l.creates > 40 {
				t.Errorf("create ran %d times in an hour", l.creates)
			}
		})
	}
}

func TestWorkerThatLeavesBeforeItsFirstJob(t *testing.T) {
	l := newLeader(t, testPool("ci", func(p *Pool) { p.Min = 1 }))
	l.joinAll(machineSize)
	l.run(time.Second)
	l.must(fsm.Command{RemoveNode: &fsm.RemoveNode{Node: l.onlyWorker().ID}})
	l.queue(1, false, pipeline.Job{})
	l.run(10 * time.Second)
	if status := l.state.Pools()[0].Status; l.creates != 2 || len(l.machines) != 1 || status.Error != "" {
		t.Errorf("%d machines were created, and %d exist: %+v", l.creates, len(l.machines), status)
	}
}

func TestDrainedMachineIsReplacedWhileItFinishes(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	l.queue(1, false, pipeline.Job{})
	l.joinAll(machineSize)
	l.must(fsm.Command{DrainNode: &fsm.DrainNode{Node: l.onlyWorker().ID, Drain: true, By: "admin"}})
	l.queue(1, false, pipeline.Job{})
	l.joinAll(machineSize)
	clear(l.machines) // a list that lacks a busy machine must not end its job
	l.run(time.Hour)
	if l.want("both have a job", "2/2"); l.state.PlacedCount() != 2 {
		t.Errorf("%d jobs are placed", l.state.PlacedCount())
	}
	l.finishAll()
	l.run(time.Minute)
	l.want("the drained one goes before the idle time", "0/1")
}

func TestDeploymentEndsWhenItsMachineIsGone(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	l.must(fsm.Command{AddRepo: &fsm.AddRepo{Name: "acme/api", CloneURL: "https://forge.test/acme/api.git", By: "admin"}})
	l.must(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: "acme/api", Name: "staging"}})
	l.queue(1, false, pipeline.Job{Environment: "staging", Concurrency: &pipeline.Concurrency{Group: "staging", Limit: 1}})
	l.joinAll(machineSize)

	l.scaler.Available = func() (map[fsm.NodeID]bool, error) { return map[fsm.NodeID]bool{"n1": true}, nil }
	l.run(10 * time.Minute)
	l.want("the machine is silent", "1/1")

	clear(l.machines)
	l.run(10 * time.Minute)
	l.want("the machine is gone", "0/0")
}

func TestCanceledBuildNeedsNoMoreMachines(t *testing.T) {
	l := newLeader(t, testPool("ci", func(p *Pool) { p.Ephemeral, p.Max = true, 3 }))
	build := l.queue(100, false, pipeline.Job{})
	l.run(5 * time.Second)
	l.must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: build, By: "admin"}})
	l.joinAll(machineSize)
	l.run(4 * time.Minute)
	if l.want("after the idle time", "0/0"); l.creates != 3 {
		t.Errorf("create ran %d times", l.creates)
	}
}

func TestPoolShrinksUnderALightLoad(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	lightLoad := func() { l.queue(2, false, pipeline.Job{}) }
	l.queue(8, false, pipeline.Job{})
	l.joinAll(machineSize)
	l.want("burst", "4/4")
	l.serve(5, lightLoad)
	l.want("two jobs at a time", "1/1")
	l.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "n2", Name: "n2", Incarnation: 1, Executor: "docker", Capacity: machineSize,
	}}})
	l.serve(5, lightLoad)
	l.want("a node has room for both", "0/0")
}

func TestPoolAtItsMinimumSpreadsJobs(t *testing.T) {
	l := newLeader(t, testPool("ci", func(p *Pool) { p.Min, p.Trust = 2, p.Trust[:1] }))
	l.joinAll(machineSize)
	l.serve(1, func() { l.queue(2, false, pipeline.Job{}) })
	l.want("one job on each machine", "2/2")
}

func TestBrokenMachineIsNoCapacityForItsJobs(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	l.queue(4, false, pipeline.Job{})
	l.joinAll(machineSize)
	broken := l.onlyWorker().ID
	for j := range l.state.Placed(broken) {
		a, _ := j.Current()
		l.must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: j.Ref(a)}})
	}
	l.joinAll(machineSize)
	l.run(4 * time.Minute)
	if _, kept := l.state.Node(broken); kept || l.state.QueuedCount() > 0 {
		t.Errorf("broken machine kept: %t; %d jobs are queued", kept, l.state.QueuedCount())
	}
}

func TestRetryLeavesABrokenNodeForAnEmptyPool(t *testing.T) {
	for _, name := range []string{"broken", "restarted", "failing pool"} {
		l := newLeader(t, testPool("ci", func(p *Pool) { p.Max = 1 }))
		node := fsm.Node{ID: "n2", Name: "n2", Incarnation: 1, Executor: "docker", Capacity: machineSize}
		l.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: node}})
		id := fsm.JobID{Build: l.queue(1, false, pipeline.Job{Resources: pipeline.Resources{CPU: 100}}), Seq: 1}
		l.place(l.allNodes())
		j, _ := l.state.Job(id)
		l.must(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: j.Ref(j.Attempts[0])}})
		fails := name == "failing pool"
		if fails {
			l.errs[opCreate] = errors.New("no capacity")
		}
		l.run(3 * time.Second)
		for machine, task := range l.machines {
			l.join(machine, task.token, machineSize)
		}
		fleet := fleetOf(l.allNodes())
		if name == "restarted" {
			node.Incarnation++
			l.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: node}})
			fleet[node.ID] = sched.Presence{Incarnation: node.Incarnation, Connected: true}
		}
		if placed, _ := sched.Plan(l.state, fleet, l.now); len(placed) != 1 || placed[0].Node.IsWorker() == fails {
			t.Errorf("%s: got %+v, want the job on a machine unless the pool fails", name, placed)
		}
	}
}
