package insights

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// collect measures all builds of the cluster.
func (c *cluster) collect(only string) []JobInsights {
	collector := Collector{Lookup: c.state.Build, Only: only}
	for b := range c.state.Builds(0) {
		collector.Add(c.state.Record(b))
	}
	jobs, _ := collector.Jobs()
	return jobs
}

func (c *cluster) insightsOf(name string) JobInsights {
	c.t.Helper()
	jobs := c.collect("")
	i := slices.IndexFunc(jobs, func(j JobInsights) bool { return j.Name == name })
	if i < 0 {
		c.t.Fatalf("job %s is not among %q", name, names(jobs))
	}
	return jobs[i]
}

func names(jobs []JobInsights) (all []string) {
	for _, j := range jobs {
		all = append(all, j.Name)
	}
	return all
}

func TestWhatCountsAsARun(t *testing.T) {
	one := JobStatistics{Runs: 1, Duration: 2 * minute}
	for name, test := range map[string]struct {
		play func(c *cluster, j pipeline.Job)
		want JobStatistics
	}{
		"queue time starts after the dependencies and the approval": {func(c *cluster, _ pipeline.Job) {
			c.push(spec("test"), manual(spec("ship", "test")))
			c.run("test", 9*minute, passed)
			c.wait(time.Hour)
			c.decide("ship", true)
			c.wait(minute)
			c.run("ship", 2*minute, passed)
		}, JobStatistics{Runs: 1, Duration: 2 * minute, Queue: minute}},
		"manual step": {func(c *cluster, _ pipeline.Job) { c.runManualStep() }, one},
		"rejected step": {func(c *cluster, j pipeline.Job) {
			c.push(j)
			c.run("ship", minute, fsm.Outcome{Status: fsm.Failed, Cause: fsm.CauseRejected})
		}, JobStatistics{}},
		"lost node": {func(c *cluster, j pipeline.Job) {
			c.push(j)
			c.start("ship")
			c.lose("ship", 9*minute)
			c.run("ship", 2*minute, passed)
		}, one},
		"start that was not reported": {func(c *cluster, j pipeline.Job) {
			c.push(j)
			c.assign("ship")
			c.finish("ship", 2*minute, passed)
		}, one},
		"error before an automatic retry": {func(c *cluster, j pipeline.Job) {
			c.push(j)
			c.run("ship", minute, fsm.Outcome{Status: fsm.Errored, Cause: fsm.CauseImagePull})
			c.run("ship", 2*minute, passed)
		}, JobStatistics{Runs: 2, Failures: 1, Duration: 2 * minute}},
		"allowed failure": {func(c *cluster, j pipeline.Job) {
			j.AllowFailure = true
			c.push(j)
			c.run("ship", minute, failed)
		}, JobStatistics{Runs: 1, Failures: 1}},
		"canceled": {func(c *cluster, j pipeline.Job) {
			c.push(j)
			c.run("ship", minute, fsm.Outcome{Status: fsm.Canceled, Cause: fsm.CauseCanceled})
		}, JobStatistics{}},
		"carried over into a retry": {func(c *cluster, j pipeline.Job) {
			c.push(j, spec("check", "ship"))
			c.run("ship", 2*minute, passed)
			c.run("check", minute, failed)
			c.add(fsm.AddBuild{RetryOf: c.build, Failed: true})
			c.run("check", minute, passed)
		}, one},
		"reused result": {func(c *cluster, j pipeline.Job) {
			j.Reuse = &pipeline.Reuse{}
			c.push(j)
			c.run("ship", 2*minute, passed)
			first := c.job("ship").ID
			c.push(j)
			c.run("ship", time.Second, fsm.Outcome{Status: fsm.Passed, Reuse: &fsm.ReuseReport{From: &first}})
		}, one},
		"continued from a checkpoint": {func(c *cluster, j pipeline.Job) {
			c.push(j)
			c.run("ship", minute, fsm.Outcome{Status: fsm.Passed, Steps: []fsm.StepResult{{Status: fsm.Passed, Restored: true}}})
		}, JobStatistics{Runs: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			test.play(c, spec("ship"))
			if got := c.insightsOf("ship").JobStatistics; got != test.want {
				t.Errorf("got %+v, want %+v", got, test.want)
			}
		})
	}
}

// docs is the longest job, but the chain of build and test takes longer.
func TestJobsAreRankedByTheirShareOfThePath(t *testing.T) {
	c := newCluster(t)
	skipped := spec("release")
	skipped.Skip = "not a tag"
	c.push(spec("build"), spec("docs"), spec("test", "build"), skipped)
	c.start("build", "docs")
	c.finish("build", 29*time.Second, passed)
	c.start("test")
	c.finish("docs", 60*time.Second, passed)
	c.finish("test", 10*time.Second, failed)
	c.add(fsm.AddBuild{RetryOf: c.build, Failed: true}) // its short path must not lower the means
	c.run("test", 70*time.Second, passed)
	var got []string
	for _, j := range c.collect("") {
		got = append(got, fmt.Sprint(j.Name, " ", j.PathPercent, j.PathTime, j.PathBuilds))
	}
	if want := []string{"test 70 1m10s 1", "build 29 29s 1", "(plan) 1 1s 1", "docs 0 0s 0"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestMatrixJobsShareARow(t *testing.T) {
	c := newCluster(t)
	old, recent := spec("test (16)"), spec("test (17)")
	old.Of, recent.Of = "test", "test"
	for _, order := range [][]string{{old.Name, recent.Name}, {recent.Name, old.Name}, {old.Name, recent.Name}} {
		c.push(old, recent)
		c.start(order...)
		c.finish(order[0], minute, passed)
		c.finish(order[1], minute, passed)
	}
	if j := c.insightsOf("test"); j.Instances != 2 || j.Runs != 6 || j.PathBuilds != 3 || j.PathTime != 2*minute {
		t.Errorf("test: %+v", j)
	}
	jobs := c.collect("test")
	if !slices.Equal(names(jobs), []string{recent.Name, old.Name}) || jobs[0].PathBuilds != 2 || jobs[0].PathPercent != 66 {
		t.Errorf("instances: %+v", jobs)
	}
}

func TestMatrixTakesAsLongAsItsSlowestJob(t *testing.T) {
	c := newCluster(t)
	jobs := []pipeline.Job{spec("test (a)"), spec("test (b)"), spec("test (slow)")}
	for i := range jobs {
		jobs[i].Of = "test"
	}
	c.push(jobs...)
	c.run("test (a)", minute, failed)
	c.run("test (slow)", 9*minute, passed)
	c.run("test (b)", minute, passed)
	for _, o := range []fsm.Outcome{failed, passed} {
		c.add(fsm.AddBuild{RetryOf: c.build, Failed: true})
		c.run("test (a)", minute, o)
	}
	if j := c.insightsOf("test"); j.Duration != 9*minute || j.Periods[0].Duration != 9*minute || j.Periods[2].Duration != 0 {
		t.Errorf("test: %+v", j)
	}
	for _, j := range c.collect("test") {
		if j.Name != "test (slow)" && j.Duration != minute {
			t.Errorf("instance: %+v", j)
		}
	}
}

func TestGeneratedJobsHaveTheirOwnRows(t *testing.T) {
	c := newCluster(t)
	c.runGenerated()
	if got, want := names(c.collect("")), []string{"ship", "gen/unit", "gen", "(plan)"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if plan := c.insightsOf("(plan)"); plan.PathBuilds != 1 || plan.PathTime != 2*time.Second {
		t.Errorf("plan jobs: %+v", plan)
	}
}

func TestPercentilesAndPeriods(t *testing.T) {
	c := newCluster(t)
	for i := 1; i <= 40; i++ {
		c.push(spec("test"))
		c.wait(time.Duration(i) * time.Second)
		c.run("test", time.Duration(i)*minute, passed)
	}
	j := c.insightsOf("test")
	if j.Duration != 21*minute || j.DurationP95 != 39*minute || j.Queue != 21*time.Second || j.QueueP95 != 39*time.Second {
		t.Errorf("got %+v", j)
	}
	if len(j.Periods) != maxPeriods {
		t.Fatalf("%d periods", len(j.Periods))
	}
	for i, p := range j.Periods {
		if n := time.Duration(2*i + 2); p != (JobStatistics{Runs: 2, Duration: n * minute, Queue: n * time.Second}) {
			t.Errorf("period %d: %+v", i, p)
		}
	}
}

// runJobs runs a build with n independent jobs.
func (c *cluster) runJobs(n int) {
	var jobs []pipeline.Job
	for i := range n {
		jobs = append(jobs, spec(fmt.Sprint("j", i)))
	}
	c.push(jobs...)
	for _, j := range jobs {
		c.run(j.Name, minute, passed)
	}
}

func TestLimits(t *testing.T) {
	c := newCluster(t)
	c.runJobs(199)
	collector, builds := Collector{Lookup: c.state.Build}, 1
	for ; builds < 100 && collector.Add(c.record()); builds++ {
	}
	if listed, omitted := collector.Jobs(); builds != 50 || len(listed) != 100 || omitted != 100 {
		t.Errorf("measured %d builds, listed %d jobs and omitted %d", builds, len(listed), omitted)
	}
}

func TestFailurePercent(t *testing.T) {
	for _, test := range [][3]int{{0, 0, 0}, {0, 9, 0}, {1, 1000, 1}, {2, 3, 67}, {999, 1000, 99}, {7, 7, 100}} {
		if got := (JobStatistics{Failures: test[0], Runs: test[1]}).FailurePercent(); got != test[2] {
			t.Errorf("%d of %d: got %d %%, want %d %%", test[0], test[1], got, test[2])
		}
	}
}

// BenchmarkCollector measures the most work that one request can cause: decoding and measuring archived builds until the
// limit of jobs is reached.
func BenchmarkCollector(b *testing.B) {
	c := newCluster(b)
	c.runJobs(99)
	encoded := c.record().Encode()
	for b.Loop() {
		collector := Collector{Lookup: c.state.Build}
		for more := true; more; {
			r, err := fsm.DecodeRecord(encoded)
			if err != nil {
				b.Fatal(err)
			}
			more = collector.Add(r)
		}
		collector.Jobs()
	}
}
