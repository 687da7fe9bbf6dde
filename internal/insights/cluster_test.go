package insights

import (
	"fmt"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

const minute = time.Minute

// cluster applies commands to a real state, with a clock that only the test advances.
type cluster struct {
	t     testing.TB
	state *fsm.State
	now   time.Time
	build fsm.BuildID // the build whose jobs the methods name
}

func newCluster(t testing.TB) *cluster {
	c := &cluster{t: t, state: fsm.New(), now: time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)}
	c.apply(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	c.apply(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{ID: "n", Name: "n"}}})
	return c
}

func (c *cluster) apply(command fsm.Command) fsm.Result {
	c.t.Helper()
	command.At = c.now
	var results []fsm.Result
	if c.state, results = fsm.Apply(c.state, c.state.Index()+1, 1, []fsm.Command{command}); results[0].Err != nil {
		c.t.Fatal(results[0].Err)
	}
	return results[0]
}

func (c *cluster) wait(d time.Duration) { c.now = c.now.Add(d) }

func spec(name string, needs ...string) pipeline.Job {
	return pipeline.Job{Name: name, Needs: needs, Steps: []pipeline.Step{{Name: "step"}}}
}

func manual(j pipeline.Job) pipeline.Job {
	j.When.Manual = true
	return j
}

func commitOf(repo string) fsm.Commit {
	return fsm.Commit{
		Repo: repo, CloneURL: "https://forge.test/" + repo, Ref: "refs/heads/main", Event: fsm.EventPush,
		SHA: "0123456789abcdef0123456789abcdef01234567",
	}
}

// add adds a build. It retries the current one if retry has RetryOf.
func (c *cluster) add(retry fsm.AddBuild) {
	c.t.Helper()
	retry.Key, retry.Commit = fmt.Sprint("k", c.state.Index()), commitOf("acme/api")
	c.build = c.apply(fsm.Command{AddBuild: &retry}).Build
}

// push adds a build whose plan job takes a second.
func (c *cluster) push(jobs ...pipeline.Job) {
	c.t.Helper()
	c.add(fsm.AddBuild{})
	c.run("plan", time.Second, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}})
}

func (c *cluster) job(name string) *fsm.Job {
	c.t.Helper()
	for j := range c.state.Jobs(c.build) {
		if j.Name == name {
			return j
		}
	}
	c.t.Fatalf("build %d has no job %q", c.build, name)
	return nil
}

func (c *cluster) ref(name string) fsm.AttemptRef {
	a, _ := c.job(name).Current()
	return c.job(name).Ref(a)
}

func (c *cluster) assign(name string) {
	c.t.Helper()
	c.apply(fsm.Command{AssignJob: &fsm.AssignJob{Job: c.job(name).ID, N: len(c.job(name).Attempts) + 1, Node: "n"}})
}

func (c *cluster) start(names ...string) {
	c.t.Helper()
	for _, name := range names {
		c.assign(name)
		c.apply(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: c.ref(name)}})
	}
}

var (
	passed = fsm.Outcome{Status: fsm.Passed}
	failed = fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseFailure}
)

// finish advances the clock, and then ends a job's attempt.
func (c *cluster) finish(name string, after time.Duration, o fsm.Outcome) {
	c.t.Helper()
	c.wait(after)
	c.apply(fsm.Command{FinishAttempt: &fsm.FinishAttempt{Ref: c.ref(name), Outcome: o}})
}

func (c *cluster) run(name string, d time.Duration, o fsm.Outcome) {
	c.t.Helper()
	c.start(name)
	c.finish(name, d, o)
}

func (c *cluster) lose(name string, after time.Duration) {
	c.t.Helper()
	c.wait(after)
	c.apply(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: c.ref(name), Message: "lost"}})
}

func (c *cluster) decide(name string, approve bool) {
	c.t.Helper()
	c.apply(fsm.Command{DecideJob: &fsm.DecideJob{Job: c.job(name).ID, Approve: approve, By: "ann"}})
}

func (c *cluster) record() *fsm.BuildRecord {
	b, _ := c.state.Build(c.build)
	return c.state.Record(b)
}
