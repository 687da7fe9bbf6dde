package fsm

import (
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
	"github.com/codepr/narwhal/pipeline"
)

const mebibyte = 1 << 20

var (
	autoJob = pipeline.Job{
		Name: "test", Resources: pipeline.Resources{CPU: 1000, Memory: 1024 * mebibyte},
		CPUBurst: true, AutoCPU: true, AutoMemory: true,
	}
	outOfMemory = Outcome{Status: Failed, Cause: CauseOOM}
)

// sizingEnv has the repository of trustEnv, and one node with 8 CPUs and 8 GiB.
type sizingEnv struct{ trustEnv }

func newSizingEnv(t *testing.T) sizingEnv {
	env := newTrustEnv(t)
	env.must(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Reuse}})
	return sizingEnv{env}
}

// queueJob plans a build of the given trust level, and returns its first job.
func (env sizingEnv) queueJob(level TrustLevel, jobs ...pipeline.Job) JobID {
	env.t.Helper()
	event, ref := EventPush, mainRef
	switch level {
	case TrustRepository:
		ref = "refs/heads/topic"
	case TrustFork:
		event, ref = EventPullRequest, "refs/pull/1/head"
	}
	add := request(event, ref, func(c *AddBuild) { c.Key, c.Commit.Fork = fmt.Sprint(env.Index()), level == TrustFork })
	b, j := env.plan(add, atHead, jobs...)
	if got := env.Trust(b); got != level {
		env.t.Fatalf("trust = %s, want %s", got, level)
	}
	return j.ID
}

// attempt runs the job's next attempt on n1, and returns the job afterwards.
func (env sizingEnv) attempt(id JobID, o Outcome) *Job {
	env.t.Helper()
	j, _ := env.Job(id)
	env.must(Command{AssignJob: &AssignJob{Job: id, N: len(j.Attempts) + 1, Node: "n1", Incarnation: 1}})
	j, _ = env.Job(id)
	a, _ := j.Current()
	env.must(Command{FinishAttempt: &FinishAttempt{Ref: j.Ref(a), Outcome: o}})
	j, _ = env.Job(id)
	return j
}

func (env sizingEnv) wantQueued(id JobID, cpu, mebibytes int64) {
	env.t.Helper()
	j, _ := env.Job(id)
	if got := j.Request(); j.Status != Queued || got.CPU != cpu || got.Memory != mebibytes*mebibyte {
		env.t.Errorf("job %s is %s with %s, want queued with %dm and %dMi", id, j.Status, got, cpu, mebibytes)
	}
}

// passedWith returns the outcome of one step that ran for 100 s.
func passedWith(cpu, mebibytes int64) Outcome {
	start, used := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC), time.Duration(cpu)*100*time.Millisecond
	return Outcome{Status: Passed, CPUTime: used, PeakMemory: mebibytes * mebibyte, Steps: []StepResult{
		{Status: Passed, StartedAt: start, EndedAt: start.Add(100 * time.Second), CPUTime: used},
	}}
}

func TestAutoResourcesFollowTheLatestPeaks(t *testing.T) {
	env := newSizingEnv(t)
	id := env.queueJob(TrustProtected, autoJob)
	env.wantQueued(id, 1000, 1024)
	env.attempt(id, passedWith(3020, 400))
	for range maxUsageSamples {
		id = env.queueJob(TrustProtected, autoJob)
		env.wantQueued(id, 3000, 640)
		env.attempt(id, passedWith(20, 10))
	}
	env.wantQueued(env.queueJob(TrustProtected, autoJob), minAutoCPU, 128)
}

func TestAutoResourcesAfterOneRun(t *testing.T) {
	failed, largeProcess, forged := passedWith(10, 10), passedWith(1000, 1000), passedWith(0, 0)
	failed.Status, failed.Cause = Failed, CauseFailure
	largeProcess.Steps[0].PeakMemory = 900 * mebibyte
	forged.PeakMemory, forged.CPUTime, forged.Steps[0].PeakMemory = math.MaxInt64, math.MaxInt64, math.MaxInt64
	resumed := passedWith(10, 10)
	resumed.Steps[0].Restored = true
	withService, fixedCPU := autoJob, autoJob
	withService.Services = []pipeline.Service{{Name: "db"}}
	fixedCPU.AutoCPU, fixedCPU.CPUBurst = false, false
	for name, c := range map[string]struct {
		job         pipeline.Job
		outcome     Outcome
		cpu, memory int64
	}{
		"failed":              {autoJob, failed, 1000, 1024},
		"resumed":             {autoJob, resumed, 1000, 1024},
		"no steps":            {autoJob, Outcome{Status: Passed}, 1000, 1024},
		"memory not measured": {autoJob, passedWith(500, 0), 500, 1024},
		"full page cache":     {autoJob, passedWith(500, 1024), 500, 1024},
		"large process":       {autoJob, largeProcess, 1000, 1408},
		"impossible values":   {autoJob, forged, 8000, 1536},
		"service":             {withService, passedWith(500, 10), 500, 1024},
		"fixed CPU":           {fixedCPU, passedWith(500, 10), 1000, 128},
	} {
		t.Run(name, func(t *testing.T) {
			env := newSizingEnv(t)
			env.attempt(env.queueJob(TrustProtected, c.job), c.outcome)
			env.wantQueued(env.queueJob(TrustProtected, c.job), c.cpu, c.memory)
		})
	}
}

func TestLessTrustedBuildsDoNotSizeMoreTrustedOnes(t *testing.T) {
	env := newSizingEnv(t)
	env.attempt(env.queueJob(TrustFork, autoJob), passedWith(10, 10))
	id := env.queueJob(TrustRepository, autoJob)
	env.wantQueued(id, 1000, 1024) // not shrunk
	env.attempt(id, passedWith(2000, 256))
	id = env.queueJob(TrustProtected, autoJob)
	env.wantQueued(id, 1000, 1024)
	env.attempt(id, passedWith(500, 128))
	id = env.queueJob(TrustFork, autoJob)
	env.wantQueued(id, 2000, 384) // uses the more trusted measurements
	env.attempt(id, outOfMemory)
	env.wantQueued(env.queueJob(TrustRepository, autoJob), 2000, 384) // not inflated
	env.wantQueued(env.queueJob(TrustProtected, autoJob), 500, 192)
}

func TestUsageRecordsAreBoundedForEachTrustLevel(t *testing.T) {
	env := newSizingEnv(t)
	env.attempt(env.queueJob(TrustProtected, autoJob), passedWith(500, 128))
	r, _ := env.Repo("acme/api") // no other state shares it
	for i := range maxUsageRecords {
		r.Usage = append([]*UsageRecord{{Job: fmt.Sprint(i), Trust: TrustFork}}, r.Usage...)
	}
	env.attempt(env.queueJob(TrustFork, autoJob), passedWith(10, 10))
	r, _ = env.Repo("acme/api")
	if n := len(r.Usage); n != maxUsageRecords+1 || r.Usage[n-2].Job != "1" || r.Usage[n-1].Trust != TrustProtected {
		t.Errorf("%d records, which end with %+v and %+v", n, r.Usage[n-2], r.Usage[n-1])
	}
}

func TestOOMIsRetriedOnceWithMoreMemory(t *testing.T) {
	env := newSizingEnv(t)
	env.attempt(env.queueJob(TrustProtected, autoJob), passedWith(500, 10))
	id := env.queueJob(TrustProtected, autoJob)
	env.attempt(id, outOfMemory)
	env.wantQueued(id, 500, 1024) // at least the default
	j := env.attempt(id, outOfMemory)
	if j.Status != Failed || j.Cause != CauseOOM || j.Attempts[0].Resources.Memory != 128*mebibyte {
		t.Errorf("job = %+v, want it to have failed", j)
	}
	id = env.queueJob(TrustProtected, autoJob)
	env.wantQueued(id, 500, 2048)
	env.attempt(id, outOfMemory)
	env.wantQueued(id, 500, 4096)
}

func TestExclusiveJobKeepsItsDefaultMemory(t *testing.T) {
	env, spec := newSizingEnv(t), autoJob
	spec.OnNodeLoss = pipeline.NodeLossFail
	env.attempt(env.queueJob(TrustProtected, spec), passedWith(500, 10))
	env.wantQueued(env.queueJob(TrustProtected, spec), 500, 1024)
}

func TestAttemptsOfAJobThatAlwaysRunsOutOfMemory(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*pipeline.Job)
		want   int
	}{
		"fixed memory":            {func(j *pipeline.Job) { j.AutoMemory = false }, 1},
		"retry: 0":                {func(j *pipeline.Job) { j.Retry = &pipeline.Retry{} }, 1},
		"on_node_loss: fail":      {func(j *pipeline.Job) { j.OnNodeLoss = pipeline.NodeLossFail }, 1},
		"retry: 1":                {func(j *pipeline.Job) { j.Retry = &pipeline.Retry{Max: 1} }, 3},
		"no node has more":        {func(j *pipeline.Job) { j.Resources.Memory = 8 << 30 }, 1},
		"less than twice as much": {func(j *pipeline.Job) { j.Resources.Memory = 6 << 30 }, 2},
	} {
		env, spec := newSizingEnv(t), autoJob
		c.change(&spec)
		j, _ := env.Job(env.queueJob(TrustProtected, spec))
		for j.Status == Queued {
			j = env.attempt(j.ID, outOfMemory)
		}
		if len(j.Attempts) != c.want {
			t.Errorf("%s: %d attempts, want %d", name, len(j.Attempts), c.want)
		}
	}
}

func TestAutoResourcesFitANode(t *testing.T) {
	env := newSizingEnv(t)
	addNode := func(id NodeID, cpu, mebibytes int64, labels map[string]string) {
		env.must(Command{UpsertNode: &UpsertNode{Node: Node{
			ID: id, Incarnation: 1, Labels: labels, Capacity: pipeline.Resources{CPU: cpu, Memory: mebibytes * mebibyte},
		}}})
	}
	env.attempt(env.queueJob(TrustProtected, autoJob), passedWith(6000, 600))
	id := env.queueJob(TrustProtected, autoJob)
	addNode("small", 2000, 512, map[string]string{"size": "small"})
	env.wantQueued(id, 6000, 960)
	labeled := autoJob
	labeled.Labels = map[string]string{"size": "small"}
	env.wantQueued(env.queueJob(TrustProtected, labeled), 2000, 512)
	addNode("medium", 4000, 2048, nil)
	env.wantQueued(id, 4000, 960)
	env.must(Command{RemoveNode: &RemoveNode{Node: "medium"}})
	env.wantQueued(id, 6000, 960)
	env.must(Command{DrainNode: &DrainNode{Node: "n1", Drain: true}})
	env.wantQueued(id, 2000, 512)
}

func TestPeakCPUIsThatOfTheBusiestLongStep(t *testing.T) {
	at := func(seconds int64) time.Time { return time.Unix(seconds, 0) }
	a := Attempt{CPUTime: 100 * time.Second, Steps: []StepResult{
		{StartedAt: at(0), EndedAt: at(2), CPUTime: 16 * time.Second},
		{StartedAt: at(2), EndedAt: at(22), CPUTime: 80 * time.Second},
		{StartedAt: at(22), EndedAt: at(100), CPUTime: 4 * time.Second},
		{Status: Skipped},
	}}
	if got := a.PeakCPU(); got != 4000 {
		t.Errorf("peak = %d, want 4000", got)
	}
}
