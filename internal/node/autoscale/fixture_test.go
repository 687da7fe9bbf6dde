package autoscale

import (
	"context"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/sched"
)

const clusterID = "0123456789abcdef"

var machineSize = pipeline.Resources{CPU: 2000, Memory: 4 << 30}

func testPool(name string, change func(*Pool)) Pool {
	p := Pool{
		PoolSpec: fsm.PoolSpec{
			Name: name, Trust: []fsm.TrustLevel{fsm.TrustRepository, fsm.TrustFork}, Executor: "docker",
			Size: machineSize, Max: 10,
		},
		Idle: 3 * time.Minute, JoinTimeout: 6 * time.Minute, CommandTimeout: time.Minute, Parallel: 10,
		Create: "true", List: "true", Destroy: "true",
	}
	if change != nil {
		change(&p)
	}
	return p
}

// cluster is a replicated state in virtual time, with one node that only plans.
type cluster struct {
	t      testing.TB
	state  *fsm.State
	now    time.Time
	serial int
}

func newCluster(t testing.TB) *cluster {
	c := &cluster{t: t, state: fsm.New(), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	c.must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	c.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "n1", Name: "n1", Incarnation: 1, Executor: "docker", Capacity: machineSize, PlanOnly: true,
	}}})
	return c
}

func (c *cluster) apply(commands ...fsm.Command) (results []fsm.Result) {
	for i := range commands {
		commands[i].At = c.now
	}
	c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, commands)
	return results
}

func (c *cluster) must(command fsm.Command) fsm.Result {
	c.t.Helper()
	r := c.apply(command)[0]
	if r.Err != nil {
		c.t.Fatal(r.Err)
	}
	return r
}

// unique returns a new text that can end the name of a machine.
func (c *cluster) unique() string {
	c.serial++
	digits := []byte(fmt.Sprintf("%08d", c.serial))
	for i := range digits {
		digits[i] += 'a' - '0'
	}
	return string(digits)
}

// queue plans a build with n copies of a job. If the job requests nothing, it takes half a machine.
func (c *cluster) queue(n int, fork bool, job pipeline.Job) fsm.BuildID {
	c.t.Helper()
	key := c.unique()
	commit := fsm.Commit{Repo: "acme/api", SHA: key, Ref: "refs/heads/" + key, Event: fsm.EventManual, Fork: fork}
	plan := fsm.JobID{Build: c.must(fsm.Command{AddBuild: &fsm.AddBuild{Key: key, Commit: commit}}).Build}
	c.must(fsm.Command{AssignJob: &fsm.AssignJob{Job: plan, N: 1, Node: "n1", Incarnation: 1}})
	if job.Resources.CPU == 0 {
		job.Resources = pipeline.Resources{CPU: 1000, Memory: 1 << 30}
	}
	jobs := make([]pipeline.Job, n)
	for i := range jobs {
		jobs[i] = job
		jobs[i].Name = fmt.Sprint("job", i)
	}
	j, _ := c.state.Job(plan)
	c.finish(j, &pipeline.Pipeline{Jobs: jobs})
	return plan.Build
}

func (c *cluster) finish(j *fsm.Job, plan *pipeline.Pipeline) {
	c.t.Helper()
	a, _ := j.Current()
	c.must(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: j.Ref(a), Outcome: fsm.Outcome{Status: fsm.Passed, Plan: plan}}})
}

func digestOf(token string) []byte {
	sum := sha256.Sum256([]byte(token))
	return sum[:]
}

func workerOf(machine string) fsm.NodeID { return fsm.NodeID("worker_" + machine) }

// join registers the worker of a machine, as the gateway does. It reports whether the token admits the worker.
func (c *cluster) join(machine, tokenText string, capacity pipeline.Resources) bool {
	token, ok := c.state.WorkerToken((&fsm.WorkerToken{Digest: digestOf(tokenText)}).ID())
	if !ok || token.UsedBy == "" && !token.Expires.IsZero() && c.now.After(token.Expires) {
		return false
	}
	if token.SingleUse {
		c.must(fsm.Command{ChangeWorkerToken: &fsm.ChangeWorkerToken{Use: token.ID(), Worker: workerOf(machine)}})
	}
	c.must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: workerOf(machine), Incarnation: 1, Capacity: capacity, Allow: token.Allow,
		Labels: map[string]string{"os": "linux", "arch": "amd64"}, Worker: &fsm.Worker{Token: token.ID()},
	}}})
	return true
}

// allNodes returns the nodes of the state as available.
func (c *cluster) allNodes() map[fsm.NodeID]bool {
	all := make(map[fsm.NodeID]bool)
	for n := range c.state.Nodes() {
		all[n.ID] = true
	}
	return all
}

func fleetOf(available map[fsm.NodeID]bool) sched.Fleet {
	fleet := make(sched.Fleet)
	for id := range available {
		fleet[id] = sched.Presence{Incarnation: 1, Connected: true}
	}
	return fleet
}

// place runs the scheduler until it places no more jobs.
func (c *cluster) place(available map[fsm.NodeID]bool) {
	for placed := true; placed && c.state.QueuedCount() > 0; {
		assignments, _ := sched.Plan(c.state, fleetOf(available), c.now)
		for i := range assignments {
			c.must(fsm.Command{AssignJob: &assignments[i]})
		}
		placed = len(assignments) > 0
	}
}

// config returns the configuration of a leader whose proposals all succeed, and whose nodes are all available.
func (c *cluster) config(pools ...Pool) Config {
	return Config{
		Pools: pools, ClusterID: clusterID, URL: "http://n1:9797", Log: slog.New(slog.DiscardHandler),
		Watch: func() (*fsm.State, <-chan struct{}) { return c.state, nil },
		Propose: func(_ context.Context, commands []fsm.Command) ([]fsm.Result, error) {
			return c.apply(commands...), nil
		},
		Available: func() (map[fsm.NodeID]bool, error) { return c.allNodes(), nil },
		NodeURLs:  nodeURLs,
		NewToken: func() (string, []byte) {
			text := "token-" + c.unique()
			return text, digestOf(text)
		},
	}
}

func (c *cluster) newName(prefix string) string { return prefix + c.unique() }

func nodeURLs() []string { return []string{"http://n2:9797", "http://n1:9797"} }
