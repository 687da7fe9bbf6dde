package autoscale

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

// leader is a scaler whose commands end at once. Its machines join only when the test says so.
type leader struct {
	*cluster
	scaler   *scaler
	machines map[string]task // those that exist
	pending  []task
	errs     map[operation]error
	creates  int
}

func newLeader(t testing.TB, pools ...Pool) *leader {
	l := &leader{cluster: newCluster(t), machines: make(map[string]task), errs: make(map[operation]error)}
	l.restart(pools...)
	return l
}

func (l *leader) restart(pools ...Pool) {
	l.pending = nil
	l.scaler = newScaler(l.config(pools...), l.newName, func(t task) { l.pending = append(l.pending, t) })
	l.run(time.Second)
}

func (l *leader) run(d time.Duration) {
	for range d / time.Second {
		l.now = l.now.Add(time.Second)
		for _, t := range l.pending {
			l.scaler.obs.finished(result{t, l.execute(t), l.errs[t.op]}, l.now)
		}
		l.pending = nil
		if err := l.scaler.step(l.t.Context(), l.now); err != nil {
			l.t.Fatal(err)
		}
	}
}

func (l *leader) execute(t task) (output string) {
	if t.op == opCreate {
		l.creates++
	}
	switch {
	case l.errs[t.op] != nil:
	case t.op == opCreate:
		l.machines[t.machine] = t
	case t.op == opDestroy:
		delete(l.machines, t.machine)
	default:
		for name := range l.machines {
			output += name + "\t"
		}
	}
	return output
}

// joinAll lets the machines start, and gives them jobs.
func (l *leader) joinAll(capacity pipeline.Resources) {
	l.run(2 * time.Second)
	for name, t := range l.machines {
		l.join(name, t.token, capacity)
	}
	l.place(l.allNodes())
}

func (l *leader) finishAll() {
	for j := range l.state.AllPlaced() {
		l.finish(j, nil)
	}
}

// want checks each pool's demand and number of machines, as in "3/2 0/0".
func (l *leader) want(step, want string) {
	l.t.Helper()
	var got []string
	for _, p := range l.state.Pools() {
		got = append(got, fmt.Sprintf("%d/%d", p.Status.Demand, len(p.Machines)))
	}
	if strings.Join(got, " ") != want {
		l.t.Errorf("%s: demand/machines is %s, want %s", step, got, want)
	}
}

// wantWhy checks that a reason of the first job of a build contains text.
func (l *leader) wantWhy(build fsm.BuildID, text string, never bool) {
	l.t.Helper()
	j, _ := l.state.Job(fsm.JobID{Build: build, Seq: 1})
	reasons := sched.Why(l.state, fleetOf(l.allNodes()), l.now, j)[0]
	hopeless := slices.ContainsFunc(reasons, func(r fsm.Reason) bool { return r.Code == fsm.ReasonNoNodes })
	if hopeless != never || !slices.ContainsFunc(reasons, func(r fsm.Reason) bool { return strings.Contains(r.Message, text) }) {
		l.t.Errorf("want %q, and a summary that no node can run the job: %t; got %+v", text, never, reasons)
	}
}

func TestDemand(t *testing.T) {
	gpu := map[string]string{"gpu": "yes"}
	type build struct {
		jobs int
		fork bool
		job  pipeline.Job
	}
	for name, c := range map[string]struct {
		change func(*Pool)
		builds []build
		want   string
	}{
		"no jobs":            {nil, nil, "0/0"},
		"minimum":            {func(p *Pool) { p.Min = 2 }, nil, "0/2"},
		"two jobs a machine": {nil, []build{{jobs: 3}, {jobs: 2}}, "3/3"},
		"ephemeral":          {func(p *Pool) { p.Ephemeral = true }, []build{{jobs: 5}}, "5/5"},
		"two trust levels":   {nil, []build{{jobs: 1}, {jobs: 1, fork: true}}, "2/2"},
		"maximum":            {nil, []build{{jobs: 25}}, "13/10"},
		"other trust level":  {func(p *Pool) { p.Trust = p.Trust[:1] }, []build{{jobs: 1, fork: true}}, "0/0"},
		"other repository":   {func(p *Pool) { p.Repos = []string{"acme/web"} }, []build{{jobs: 1}}, "0/0"},
		"missing label":      {nil, []build{{jobs: 1, job: pipeline.Job{Labels: gpu}}}, "0/0"},
		"label":              {func(p *Pool) { p.Labels = gpu }, []build{{jobs: 1, job: pipeline.Job{Labels: gpu}}}, "1/1"},
		"too large":          {nil, []build{{jobs: 1, job: pipeline.Job{Resources: pipeline.Resources{CPU: 3000}}}}, "0/0"},
		"awaiting approval":  {nil, []build{{jobs: 4, job: pipeline.Job{When: pipeline.When{Manual: true}}}}, "0/0"},
		"concurrency group": {
			nil, []build{{jobs: 9, job: pipeline.Job{Concurrency: &pipeline.Concurrency{Group: "deploy", Limit: 3}}}}, "2/2",
		},
	} {
		l := newLeader(t, testPool("ci", c.change))
		for _, b := range c.builds {
			l.queue(b.jobs, b.fork, b.job)
		}
		l.run(5 * time.Second)
		l.want(name, c.want)
	}
}

func TestNodesWithRoomNeedNoMachine(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	l.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n2", Incarnation: 1, Capacity: machineSize}}})
	l.scaler.Available = func() (map[fsm.NodeID]bool, error) { return nil, nil }
	l.queue(4, false, pipeline.Job{})
	l.run(reconnectGrace)
	l.want("while the node may reconnect", "1/1")
	l.run(time.Second)
	l.want("afterwards", "2/2")
}

func TestScalingUpAndDown(t *testing.T) {
	l := newLeader(t, testPool("ci", func(p *Pool) { p.Max = 3 }))
	build := l.queue(8, false, pipeline.Job{})
	l.run(21 * time.Second)
	l.wantWhy(build, "waiting for a machine of pool ci, requested 20s ago; the pool is at its maximum of 3 machines", false)
	l.wantWhy(l.queue(1, false, pipeline.Job{Labels: map[string]string{"gpu": "yes"}}), "pool ci: requires label gpu=yes", true)
	l.joinAll(machineSize)
	l.run(time.Hour)
	l.want("long jobs", "4/3")
	l.finishAll()
	l.place(l.allNodes())
	l.finishAll()
	l.run(3*time.Minute - time.Second)
	l.want("before the idle time", "0/3")
	l.run(10 * time.Second)
	if l.want("after it", "0/0"); len(l.machines) > 0 || l.creates != 3 {
		t.Errorf("%d machines were created, and %d still exist", l.creates, len(l.machines))
	}
}

func TestIdleMachineMakesRoomForAnotherTrustLevel(t *testing.T) {
	l := newLeader(t, testPool("ci", func(p *Pool) { p.Min, p.Max = 1, 1 }))
	l.queue(1, true, pipeline.Job{})
	l.joinAll(machineSize)
	l.finishAll()
	l.queue(1, false, pipeline.Job{})
	l.run(10 * time.Second)
	if l.joinAll(machineSize); l.state.PlacedCount() != 1 || len(l.machines) != 1 {
		t.Errorf("%d jobs run on %d machines", l.state.PlacedCount(), len(l.machines))
	}
}

func TestFailingCreate(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	l.errs[opCreate] = errors.New("create: exit status 1: quota exceeded")
	build := l.queue(8, false, pipeline.Job{})
	l.run(time.Hour)
	l.wantWhy(build, "quota exceeded", false)
	if l.creates < 15 || l.creates > 30 {
		t.Errorf("create ran %d times in an hour", l.creates)
	}
	delete(l.errs, opCreate)
	l.run(maxRetry)
	l.want("one machine is tried first", "4/1")
	l.joinAll(machineSize)
	l.run(time.Second)
	if l.want("it has joined", "4/4"); l.state.Pools()[0].Status.Error != "" {
		t.Errorf("the error remains: %+v", l.state.Pools()[0].Status)
	}
}

func TestMachineThatNeverJoins(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	build := l.queue(1, false, pipeline.Job{})
	l.run(6*time.Minute + 10*time.Second)
	l.wantWhy(build, "did not join within 6m0s", false)
	if l.creates != 2 || len(l.machines) != 1 {
		t.Errorf("%d machines were created, and %d exist", l.creates, len(l.machines))
	}
	clear(l.machines)
	l.run(listLag + listInterval)
	l.wantWhy(build, "create succeeded, but list does not print machine", false)
}

func TestNextPoolTakesTheRest(t *testing.T) {
	l := newLeader(t, testPool("spot", func(p *Pool) { p.Max = 2 }), testPool("regular", nil))
	l.queue(6, false, pipeline.Job{})
	l.run(5 * time.Second)
	l.want("the first pool is full", "2/2 1/1")
}

func TestWorkerSmallerThanItsPool(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	build := l.queue(1, false, pipeline.Job{Resources: machineSize})
	l.joinAll(pipeline.Resources{CPU: 1000, Memory: 4 << 30})
	l.run(2 * time.Second)
	l.wantWhy(build, "differs from the pools file", false)
	if l.creates != 1 {
		t.Errorf("create ran %d times", l.creates)
	}
}

func TestWorkerWithNarrowerVolumeThanItsPool(t *testing.T) {
	p := &poolRound{expected: &fsm.Node{Allow: pipeline.Allowlist{"volumes=/srv"}}}
	for allow, differs := range map[string]bool{"volumes=/srv": false, "volumes=/srv/cache": true, "volumes=/srv:ro": true} {
		if got := p.mismatch(&fsm.Node{Allow: pipeline.Allowlist{allow}}); (got != "") != differs {
			t.Errorf("%s: got %q, want a difference: %t", allow, got, differs)
		}
	}
}

func TestCleanupErrorsAreReported(t *testing.T) {
	for _, op := range []operation{opList, opDestroy} {
		l := newLeader(t, testPool("ci", nil))
		l.queue(1, false, pipeline.Job{})
		l.joinAll(machineSize)
		l.finishAll()
		l.errs[op] = errors.New("denied")
		l.run(time.Hour)
		if l.want(string(op)+" fails", "0/1"); l.state.Pools()[0].Status.CleanupError != "denied" {
			t.Errorf("%s: got %+v", op, l.state.Pools()[0].Status)
		}
		clear(l.errs)
		l.run(maxRetry + listInterval)
		l.want(string(op)+" works again", "0/0")
	}
}

func TestJobWaitsForAMachineThatCannotBeDestroyed(t *testing.T) {
	l := newLeader(t, testPool("ci", func(p *Pool) { p.Max = 1 }))
	l.queue(1, false, pipeline.Job{})
	l.joinAll(machineSize)
	l.finishAll()
	l.errs[opDestroy] = errors.New("denied")
	l.run(time.Hour)

	build := l.queue(1, false, pipeline.Job{})
	l.run(2 * time.Second)
	l.wantWhy(build, "cannot list or destroy its machines", false)
}

func TestEmptyingAndRemovingAPool(t *testing.T) {
	l := newLeader(t, testPool("ci", nil))
	l.queue(4, false, pipeline.Job{})
	l.joinAll(machineSize)
	l.restart()
	l.run(time.Hour)
	if p := l.state.Pools()[0]; !p.Removed || len(p.Machines) != 2 || l.state.PlacedCount() != 4 {
		t.Fatalf("a leader without the pool has changed its machines: %d jobs on %+v", l.state.PlacedCount(), p.Machines)
	}
	l.restart(testPool("ci", func(p *Pool) { p.Max = 0 }))
	l.queue(4, false, pipeline.Job{})
	l.run(time.Hour)
	l.want("busy machines", "2/2")
	l.finishAll()
	l.place(l.allNodes())
	l.run(time.Minute)
	l.want("they get no more jobs", "0/0")
	if l.restart(); l.scaler.hasWork() {
		t.Error("the loop keeps running without pools")
	}
}

func TestExternalPool(t *testing.T) {
	l := newLeader(t, Pool{PoolSpec: fsm.PoolSpec{Name: "keda", Executor: "docker", Size: machineSize, Max: 2, External: true}})
	l.run(time.Second)
	if got := l.state.Pools()[0].Status.Error; !strings.Contains(got, "workers token add keda") {
		t.Errorf("without a token: got the error %q", got)
	}
	l.must(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Add: &fsm.WorkerToken{
		Name: "keda", Digest: digestOf("shared"), Trust: []fsm.TrustLevel{fsm.TrustRepository},
	}}})
	build := l.queue(5, false, pipeline.Job{})
	l.queue(5, true, pipeline.Job{})
	l.run(2 * time.Second)
	l.want("no workers", "3/0")
	l.wantWhy(build, "waiting for a machine of pool keda", false)
	l.join("pod-1", "shared", machineSize)
	l.run(time.Second)
	l.want("an idle worker", "3/0")
	l.place(l.allNodes())
	l.run(time.Second)
	l.want("a busy worker", "3/0")
	if p := l.state.Pools()[0]; p.Desired() != 2 || p.Status.Error != "" || l.state.CountMachines(p).Busy != 1 {
		t.Errorf("got %+v", p)
	}
}

// BenchmarkRound measures a round with 1,000 busy machines and 10,000 queued jobs of 200 sizes.
func BenchmarkRound(b *testing.B) {
	l := newLeader(b, testPool("ci", func(p *Pool) { p.Max, p.Parallel = 1000, 1000 }))
	for range 20 {
		l.queue(100, false, pipeline.Job{})
	}
	l.joinAll(machineSize)
	for i := range 200 {
		l.queue(50, i%2 == 0, pipeline.Job{Resources: pipeline.Resources{CPU: int64(500 + i), Memory: 1 << 30}})
	}
	if l.state.QueuedCount() != 10_000 || l.state.PlacedCount() != 2000 {
		b.Fatalf("%d jobs are queued, and %d placed", l.state.QueuedCount(), l.state.PlacedCount())
	}
	for b.Loop() {
		l.run(time.Second)
	}
}
