package insights

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// wantPath checks the path of the current build. Each job has the form "name: queue=1m run=2m", without zero times.
func (c *cluster) wantPath(want ...string) {
	c.t.Helper()
	var got []string
	for _, j := range Path(c.record(), c.state.Build) {
		text := j.Name + ":"
		for i, d := range []time.Duration{j.Approval, j.Queue, j.Retries, j.Run} {
			if d != 0 {
				short := strings.NewReplacer("h0m0s", "h", "m0s", "m").Replace(d.String())
				text += fmt.Sprintf(" %s=%s", []string{"approval", "queue", "retries", "run"}[i], short)
			}
		}
		got = append(got, text)
	}
	if !slices.Equal(got, want) {
		c.t.Errorf("path = %q, want %q", got, want)
	}
}

const planStep = "plan: run=1s"

func TestPathFollowsTheDependencyThatEndedLast(t *testing.T) {
	c := newCluster(t)
	c.push(spec("lint"), spec("test"), spec("docs"), spec("ship", "lint", "test"))
	c.start("lint", "docs")
	c.wait(minute)
	c.start("test")
	c.finish("lint", 2*minute, passed)
	c.finish("test", minute, passed)
	c.start("ship")
	c.finish("docs", minute, passed)
	c.wantPath() // the build has no result yet
	c.finish("ship", minute, passed)
	c.wantPath(planStep, "test: queue=1m run=3m", "ship: run=2m")
}

func TestPathPassesThroughSkippedJobs(t *testing.T) {
	c := newCluster(t)
	migrate, ship := spec("migrate", "test"), spec("ship", "migrate")
	migrate.Skip, ship.NeedOptions = "no changes", map[string]pipeline.Need{"migrate": {Optional: true}}
	c.push(spec("test"), migrate, ship)
	c.run("test", 3*minute, passed)
	c.run("ship", minute, passed)
	c.wantPath(planStep, "test: run=3m", "ship: run=1m")
}

func TestPathEndsAtTheFailure(t *testing.T) {
	c := newCluster(t)
	c.push(spec("test"), spec("ship", "test"))
	c.run("test", minute, failed)
	c.wantPath(planStep, "test: run=1m")
}

// The build's duration includes test, although ship does not need it.
func TestPathAcrossAnApproval(t *testing.T) {
	c := newCluster(t)
	c.push(spec("build"), spec("test"), manual(spec("ship", "build")), manual(spec("undo", "build")))
	c.start("build", "test")
	c.finish("build", minute, passed)
	c.finish("test", 9*minute, passed)
	c.wantPath(planStep, "test: run=10m")
	c.wait(time.Hour)
	c.decide("ship", true)
	c.wait(minute)
	c.run("ship", 2*minute, passed)
	c.wait(time.Hour)
	c.decide("undo", false)
	c.wantPath(planStep, "test: run=10m", "ship: approval=1h queue=1m run=2m")
}

func TestPathOfAFork(t *testing.T) {
	c := newCluster(t)
	commit := commitOf("acme/api")
	commit.Fork, commit.NeedsApproval, commit.Event = true, true, fsm.EventPullRequest
	c.build = c.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: commit}}).Build
	c.wait(time.Hour)
	c.decide("plan", true)
	c.run("plan", time.Second, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseConfig})
	c.wantPath("plan: approval=1h run=1s")
}

// runManualStep runs a job whose second step waits for an hour, and whose steps take a minute each.
func (c *cluster) runManualStep() {
	c.t.Helper()
	ship := spec("ship")
	ship.Steps = []pipeline.Step{{Name: "pack"}, {Name: "send", When: pipeline.When{Manual: true}}}
	c.push(ship)
	step := func(name string, after time.Duration) fsm.StepResult {
		return fsm.StepResult{Name: name, Status: fsm.Passed, StartedAt: c.now.Add(after), EndedAt: c.now.Add(after + minute)}
	}
	c.run("ship", 62*minute, fsm.Outcome{Status: fsm.Passed, Steps: []fsm.StepResult{step("pack", 0), step("send", 61*minute)}})
}

func TestPathLeavesOutManualSteps(t *testing.T) {
	c := newCluster(t)
	c.runManualStep()
	c.wantPath(planStep, "ship: approval=1h run=2m")
}

func TestPathOfLostAndReturnedAttempts(t *testing.T) {
	c := newCluster(t)
	c.push(spec("test"))
	c.assign("test")
	c.wait(minute)
	c.apply(fsm.Command{LoseAttempt: &fsm.LoseAttempt{Ref: c.ref("test"), NeverStarted: true, Message: "returned"}})
	c.start("test")
	c.lose("test", 2*minute)
	c.wait(3 * minute)
	c.run("test", 5*minute, passed)
	c.wantPath(planStep, "test: queue=4m retries=2m run=5m")
}

func TestPathOfARetryWithinTheBuild(t *testing.T) {
	c := newCluster(t)
	c.push(spec("lint"), spec("test"), manual(spec("ship", "lint")))
	c.start("lint")
	c.wait(minute)
	c.start("test")
	c.finish("lint", minute, passed)
	c.finish("test", 3*minute, failed)
	c.wait(time.Hour)
	c.add(fsm.AddBuild{RetryOf: c.build, Failed: true})
	c.wait(minute)
	c.run("test", 5*minute, passed)
	c.wantPath(planStep, "test: approval=1h queue=2m retries=4m run=5m")
}

func TestPathOfARetryOfTheFailedJobs(t *testing.T) {
	c := newCluster(t)
	c.push(spec("build"), spec("test", "build"))
	c.run("build", 9*minute, passed)
	c.run("test", minute, failed)
	c.wait(time.Hour)
	c.add(fsm.AddBuild{RetryOf: c.build, Failed: true})
	c.run("test", 2*minute, passed)
	c.wantPath("test: run=2m")
}

func TestPathOfAJobCanceledInTheQueue(t *testing.T) {
	c := newCluster(t)
	c.push(spec("test"))
	c.wait(minute)
	c.apply(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: c.build, By: "ann"}})
	c.wantPath(planStep, "test: queue=1m")
}

// runGenerated runs a build in which gen generates the job gen/unit, and ship needs gen.
func (c *cluster) runGenerated() {
	c.t.Helper()
	gen, unit := spec("gen"), spec("gen/unit")
	gen.Generate, unit.GeneratedBy = &pipeline.Generate{File: "jobs.yml"}, "gen"
	c.push(gen, spec("ship", "gen"))
	c.run("gen", minute, fsm.Outcome{Status: fsm.Passed, Generated: []byte("jobs: {}")})
	c.run("plan gen", time.Second, fsm.Outcome{
		Status: fsm.Passed, Plan: &pipeline.Pipeline{FollowUp: true, Jobs: []pipeline.Job{unit}},
	})
	c.run("gen/unit", 2*minute, passed)
	c.run("ship", 3*minute, passed)
}

func TestPathOfGeneratedJobs(t *testing.T) {
	c := newCluster(t)
	c.runGenerated()
	c.wantPath(planStep, "gen: run=1m", "plan gen: run=1s", "gen/unit: run=2m", "ship: run=3m")
}

// trigger adds a build whose job site waits for a build with the given jobs. That build becomes the current one, and its
// plan job takes a minute.
func (c *cluster) trigger(jobs ...pipeline.Job) (upstream fsm.BuildID) {
	c.t.Helper()
	for _, repo := range []string{"acme/api", "acme/site"} {
		c.apply(fsm.Command{AddRepo: &fsm.AddRepo{Name: repo, CloneURL: commitOf(repo).CloneURL, DefaultBranch: "main", By: "ann"}})
	}
	c.apply(fsm.Command{ChangeSettings: &fsm.ChangeSettings{Repo: "acme/site", Set: []fsm.SettingValue{
		{Name: fsm.AllowTriggersSetting, Value: "acme/api"},
	}}})
	c.add(fsm.AddBuild{})
	trigger := pipeline.Job{Name: "site", Trigger: &pipeline.Trigger{Repo: "acme/site", Wait: true}}
	c.run("plan", time.Second, fsm.Outcome{
		Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{trigger}},
		Verification: &fsm.RefVerification{Result: fsm.Verified, Head: commitOf("").SHA},
	})
	upstream = c.build
	c.build = c.apply(fsm.Command{TriggerBuild: &fsm.TriggerBuild{Job: c.job("site").ID, Commit: commitOf("acme/site")}}).Build
	c.run("plan", minute, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: jobs}})
	return upstream
}

// The trigger job ends when test fails. The wait for the approval begins only then.
func TestPathOfATriggerThatEndsBeforeItsBuild(t *testing.T) {
	c := newCluster(t)
	upstream := c.trigger(spec("test"), manual(spec("ship")))
	c.run("test", 2*minute, failed)
	c.wait(time.Hour)
	c.decide("ship", true)
	c.run("ship", minute, passed)
	c.build = upstream
	c.wantPath(planStep, "site: run=3m")
}

// The time of a job that has not ended is unknown, and a path without it would blame another job.
func TestNoPathWhileAStepAwaitsApproval(t *testing.T) {
	c := newCluster(t)
	ship := spec("ship")
	ship.Steps = append(ship.Steps, pipeline.Step{Name: "send", When: pipeline.When{Manual: true}})
	c.push(ship)
	c.assign("ship")
	c.apply(fsm.Command{StartAttempt: &fsm.StartAttempt{Ref: c.ref("ship"), Waiting: []string{"send"}}})
	if result := c.record().Build.Result(); result != fsm.Passed {
		t.Fatalf("the result is %s, want passed", result)
	}
	c.wantPath()
	c.runManualStep()
	if j := c.insightsOf("ship"); j.PathTime != 2*minute {
		t.Errorf("the mean time on the path is %s, want that of the finished build", j.PathTime)
	}
}

func TestPathLeavesOutTheApprovalsOfATriggeredBuild(t *testing.T) {
	c := newCluster(t)
	upstream := c.trigger(manual(spec("ship")))
	c.wait(time.Hour)
	c.decide("ship", true)
	c.run("ship", 2*minute, passed)
	c.build = upstream
	c.wantPath(planStep, "site: approval=1h run=3m")
}

// The graph has 2^40 paths from the last job to the first, and all jobs end at the same time.
func TestPathOfADeepGraph(t *testing.T) {
	c := newCluster(t)
	var jobs []pipeline.Job
	var needs []string
	for layer := range 40 {
		left, right := fmt.Sprint("l", layer), fmt.Sprint("r", layer)
		jobs, needs = append(jobs, spec(left, needs...), spec(right, needs...)), []string{left, right}
	}
	c.push(jobs...)
	for _, j := range jobs {
		c.run(j.Name, 0, passed)
	}
	if path := Path(c.record(), c.state.Build); len(path) != 41 {
		t.Errorf("the path has %d jobs, want 41", len(path))
	}
}

// The state machine measures a build's duration in its own way. If people decide only while the build awaits approval,
// the path must be exactly as long.
func TestPathIsAsLongAsTheBuild(t *testing.T) {
	for seed := range uint64(500) {
		c, random := newCluster(t), rand.New(rand.NewPCG(seed, 0))
		c.push(randomJobs(random)...)
		for !c.record().Build.Status.Terminal() {
			c.randomEvent(random)
		}
		var total time.Duration
		path := Path(c.record(), c.state.Build)
		for _, j := range path {
			total += j.Total()
		}
		if want := c.record().Build.Duration(); total != want {
			t.Fatalf("seed %d: the path takes %s, the build %s: %+v", seed, total, want, path)
		}
	}
}

func randomJobs(random *rand.Rand) (jobs []pipeline.Job) {
	for i := range 1 + random.IntN(8) {
		j := spec(fmt.Sprint("j", i))
		for _, earlier := range jobs {
			if random.IntN(3) == 0 {
				j.Needs = append(j.Needs, earlier.Name)
			}
		}
		switch random.IntN(10) {
		case 0, 1:
			j.When.Manual = true
		case 2:
			j.When.On = pipeline.Always
		case 3:
			j.AllowFailure = true
		case 4:
			j.Skip = "skipped"
		}
		jobs = append(jobs, j)
	}
	return jobs
}

func (c *cluster) randomEvent(random *rand.Rand) {
	c.wait(time.Duration(1+random.IntN(100)) * time.Second)
	r := c.record()
	switch j := r.Jobs[random.IntN(len(r.Jobs))]; {
	case j.Status == fsm.Queued:
		c.start(j.Name)
	case j.Status == fsm.Running && random.IntN(8) == 0:
		c.lose(j.Name, 0)
	case j.Status == fsm.Running && random.IntN(6) == 0:
		c.finish(j.Name, 0, failed)
	case j.Status == fsm.Running:
		c.finish(j.Name, 0, passed)
	case j.Status == fsm.Held && r.Build.Outcome() == fsm.AwaitingApproval:
		c.decide(j.Name, random.IntN(4) > 0)
	}
}
