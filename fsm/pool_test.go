package fsm

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

// poolEnv has the repository and the node of sizingEnv, and a pool without machines.
type poolEnv struct {
	sizingEnv
	spec PoolSpec
}

func newPoolEnv(t *testing.T) poolEnv {
	env := poolEnv{newSizingEnv(t), PoolSpec{
		Name: "big", Labels: map[string]string{"size": "big"}, Trust: []TrustLevel{TrustProtected, TrustFork},
		Executor: "docker", Size: pipeline.Resources{CPU: 500, Memory: 768 * mebibyte}, Max: 2,
	}}
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Outcomes}})
	env.must(Command{SetPools: &SetPools{Pools: []PoolSpec{env.spec}}})
	return env
}

func (env poolEnv) change(c ChangePool) error {
	c.Pool = env.spec.Name
	return env.do(Command{ChangePool: &c}).Err
}

func addMachine(name string) ChangePool {
	digest := sha256.Sum256([]byte(name))
	return ChangePool{Add: name, Digest: digest[:]}
}

// join adds a machine, and registers its worker.
func (env poolEnv) join(name string) NodeID {
	env.t.Helper()
	add := addMachine(name)
	if err := env.change(add); err != nil {
		env.t.Fatal(err)
	}
	id, token := NodeID(workerPrefix+name), (&WorkerToken{Digest: add.Digest}).ID()
	env.must(Command{ChangeWorkerToken: &ChangeWorkerToken{Use: token, Worker: id}})
	env.must(Command{UpsertNode: &UpsertNode{Node: Node{
		ID: id, Incarnation: 1, Capacity: env.spec.Size, Worker: &Worker{Token: token},
	}}})
	return id
}

func (env poolEnv) occupy(worker NodeID) {
	job := env.queueJob(TrustFork, pipeline.Job{Name: "test"})
	env.must(Command{AssignJob: &AssignJob{Job: job, N: 1, Node: worker, Incarnation: 1}})
}

func TestOnlyIdleMachinesAreRetired(t *testing.T) {
	env := newPoolEnv(t)
	idle, busy := env.join("idle"), env.join("busy")
	env.occupy(busy)
	for _, c := range []struct {
		change ChangePool
		want   error
	}{
		{addMachine("third"), ErrNoRoom},
		{addMachine("idle"), nil},
		{ChangePool{Retire: "busy"}, ErrNodeBusy},
		{ChangePool{Forget: "idle"}, ErrInvalid},
		{ChangePool{Retire: "idle"}, nil},
		{addMachine("third"), ErrNoRoom},
		{ChangePool{Forget: "idle"}, nil},
		{addMachine("third"), nil},
		{ChangePool{Add: "unknown"}, nil},
	} {
		if err := env.change(c.change); !errors.Is(err, c.want) {
			t.Fatalf("%+v: got %v, want %v", c.change, err, c.want)
		}
	}
	if c := env.CountMachines(env.Pools()[0]); c.Starting != 1 || c.Busy != 1 || c.Idle != 0 || c.Stopping != 1 {
		t.Errorf("got %+v, want one starting, one busy and one stopping machine", c)
	}
	if _, ok := env.Node(idle); ok {
		t.Error("the worker of a retired machine can still get jobs")
	}
}

func TestMachinesAreReplaced(t *testing.T) {
	changed := func(change func(*PoolSpec)) func(poolEnv) Command {
		return func(env poolEnv) Command {
			change(&env.spec)
			return Command{SetPools: &SetPools{Pools: []PoolSpec{env.spec}}}
		}
	}
	for name, c := range map[string]struct {
		command  func(poolEnv) Command
		replaced bool
	}{
		"restore":       {func(poolEnv) Command { return Command{RaiseEpoch: &RaiseEpoch{Epoch: 2}} }, true},
		"fewer levels":  {changed(func(p *PoolSpec) { p.Trust = p.Trust[:1] }), true},
		"other maximum": {changed(func(p *PoolSpec) { p.Max++ }), false},
		"removed pool":  {func(poolEnv) Command { return Command{SetPools: &SetPools{}} }, false},
	} {
		env := newPoolEnv(t)
		idle, busy := env.join("idle"), env.join("busy")
		env.occupy(busy)
		env.must(c.command(env))
		_, kept := env.Node(idle)
		if n, _ := env.Node(busy); kept == c.replaced || n.Drained != c.replaced || len(env.Pools()[0].Machines) != 2 {
			t.Errorf("%s: idle worker kept: %t, busy worker drained: %t", name, kept, n.Drained)
		}
	}
}

// Otherwise the machine would keep getting jobs by the limits of its old token.
func TestReplacedMachineReturnsDrained(t *testing.T) {
	env := newPoolEnv(t)
	id := env.join("busy")
	env.occupy(id)
	env.spec.Trust = []TrustLevel{TrustProtected}
	env.must(Command{SetPools: &SetPools{Pools: []PoolSpec{env.spec}}})
	worker, _ := env.Node(id)
	for j := range env.Placed(id) {
		a, _ := j.Current()
		env.must(Command{LoseAttempt: &LoseAttempt{Ref: j.Ref(a), Message: "lost"}})
	}
	env.must(Command{RemoveNode: &RemoveNode{Node: id}})
	env.must(Command{UpsertNode: &UpsertNode{Node: *worker}})
	if n, _ := env.Node(id); !n.Drained {
		t.Error("the machine has lost its drain")
	}
}

func TestReplacedMachineCannotBeResumed(t *testing.T) {
	env := newPoolEnv(t)
	id := env.join("busy")
	resume := Command{DrainNode: &DrainNode{Node: id, By: "admin"}}
	env.occupy(id)
	env.must(resume)
	env.spec.Trust = []TrustLevel{TrustProtected}
	env.must(Command{SetPools: &SetPools{Pools: []PoolSpec{env.spec}}})
	env.must(Command{DrainNode: &DrainNode{Node: id, Drain: true, By: "admin"}}) // replaces the pool's drain
	err := env.do(resume).Err
	if n, _ := env.Node(id); !n.Drained || !errors.Is(err, ErrInvalid) {
		t.Errorf("drained: %t, error: %v; want a drained machine and %v", n.Drained, err, ErrInvalid)
	}
}

func TestMachineTimeSurvivesASnapshot(t *testing.T) {
	env := newPoolEnv(t)
	env.join("first")
	start := env.Pools()[0].Machines[0].RequestedAt
	s, _ := Apply(env.State, env.Index()+1, 1, []Command{
		{At: start.Add(time.Hour), ChangePool: &ChangePool{Pool: "big", Add: "second"}},
		{At: start.Add(2 * time.Hour), ChangePool: &ChangePool{Pool: "big", Retire: "first"}},
		{ChangePool: &ChangePool{Pool: "big", Forget: "first"}},
	})
	var snapshot bytes.Buffer
	if _, err := s.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	s, err := Restore(&snapshot)
	if err != nil {
		t.Fatal(err)
	}
	if got := s.Pools()[0].MachineTime(start.Add(4 * time.Hour)); got != 5*time.Hour {
		t.Errorf("got %s, want 2h of the first machine and 3h of the second", got)
	}
}

func TestAutoResourcesFitAnEmptyPool(t *testing.T) {
	env := newPoolEnv(t)
	job := autoJob
	job.Labels = env.spec.Labels
	env.wantQueued(env.queueJob(TrustProtected, job), 500, 768)
}

func TestEmptyDockerPoolKeepsForksOffProcessNodes(t *testing.T) {
	env := newPoolEnv(t)
	j, _ := env.Job(env.queueJob(TrustFork, pipeline.Job{Name: "test"}))
	old, _ := env.Node("n1")
	n := *old
	n.Executor = "process"
	env.must(Command{UpsertNode: &UpsertNode{Node: n}})
	if env.IsolationRefusal(&n, j) == "" {
		t.Error("a fork's job may run without a container")
	}
}
