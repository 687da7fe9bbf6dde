package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// runnerImage has git, GNU tar, zstd and curl. scripts/images.sh builds it.
const runnerImage = "narwhal/runner:test"

// typicalParts has the parts of the benchmark by name.
var typicalParts = map[string]func(*typicalBench, context.Context) error{
	"warm":     (*typicalBench).warmWorkflow,
	"tool":     (*typicalBench).storedTool,
	"restore":  (*typicalBench).restoreCache,
	"artifact": (*typicalBench).passArtifact,
	"checkout": (*typicalBench).nextCheckout,
	"matcher":  (*typicalBench).matchOutput,
}

const allTypicalParts = "warm,tool,restore,artifact,checkout,matcher"

// typicalBench is a cluster that runs workflows, with the servers that replace the internet.
type typicalBench struct {
	*bench
	forge     *forge
	downloads *downloads
	rounds    int
}

// typical measures the work that most workflows have in common. PARTS selects the parts. Each has N rounds, which
// alternate with its baseline. The scheduler chooses the nodes.
//
// A part reports its first warm round as PART_first_ms, and then the medians of its N rounds. A round starts when the three
// Docker nodes are idle, and checks that its work was done. The first run generates its inputs in $NARWHAL_CACHE, which
// takes some minutes. A server on Docker's bridge supplies Go and the modules, so no job uses the internet.
//
// The benchmark has small actions of its own, with the requests and commands of the real ones. ACTIONS names a directory
// with real ones: cache, setup-go, upload-artifact and download-artifact, and for their matchers setup-node and
// setup-python. Any of them may be missing. With CLIENT=1, the part artifact names a version that narwhal does not perform
// itself.
func typical(ctx context.Context, b *bench, f *forge) error {
	parts := strings.Split(cmp.Or(os.Getenv("PARTS"), allTypicalParts), ",")
	for _, name := range parts {
		if typicalParts[name] == nil {
			return fmt.Errorf("unknown part %q; want some of %s", name, allTypicalParts)
		}
	}

	d, err := startDownloads(ctx)
	if err != nil {
		return err
	}
	defer d.close()

	t := &typicalBench{bench: b, forge: f, downloads: d, rounds: envInt("N", 5)}
	if err := t.enableActions(ctx); err != nil {
		return err
	}
	for _, name := range parts {
		logf("part %s", name)
		if err := typicalParts[name](t, ctx); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// project is a repository on the forge.
type project struct {
	*testcluster.Repository
	bench *typicalBench
	head  string
}

// newProject creates and adds a repository. If fill is not nil, it writes the files of the first commit.
func (t *typicalBench) newProject(ctx context.Context, name string, fill func(dir string) error) (*project, error) {
	name = "bench/" + name
	repo, err := testcluster.NewRepository(t.forge.dir(name), name)
	if err == nil && fill != nil {
		err = fill(repo.Dir)
	}
	if err != nil {
		return nil, err
	}

	head, err := repo.Commit("first", nil)
	if err != nil {
		return nil, err
	}
	return &project{Repository: repo, bench: t, head: head}, t.forge.add(ctx, name)
}

// pushed is a build that has passed.
type pushed struct {
	sent   time.Time     // when its webhook was sent
	status time.Duration // from then until the forge had the first success
	jobs   []api.Job     // without the plan job
}

// attempt returns the last attempt of a job.
func (p pushed) attempt(job int) api.Attempt {
	attempts := p.jobs[job].Attempts
	return attempts[len(attempts)-1]
}

// push commits files and builds the commit.
func (p *project) push(ctx context.Context, files map[string]string) (pushed, error) {
	sha, err := p.Commit(rand.Text(), files)
	if err != nil {
		return pushed{}, err
	}
	return p.build(ctx, sha)
}

// build sends the webhook for the new head of main. It returns when the build has passed and the nodes are idle.
func (p *project) build(ctx context.Context, sha string) (result pushed, err error) {
	t := p.bench
	result.sent = time.Now()
	result.status, err = t.forge.build(ctx, push{repo: p.Name, before: p.head, after: sha})
	p.head = sha

	list, listErr := t.client.Builds(ctx, client.Filter{Repo: p.Name, Text: sha})
	if listErr != nil || len(list.Builds) != 1 {
		return result, errors.Join(err, listErr, fmt.Errorf("commit %s has %d builds", sha, len(list.Builds)))
	}
	build, waitErr := t.waitPassed(ctx, list.Builds[0].ID)
	if err := errors.Join(err, waitErr); err != nil {
		t.printFailedLogs(ctx, build)
		return result, err
	}

	result.jobs = slices.DeleteFunc(build.Jobs, func(j api.Job) bool { return j.Kind != fsm.KindRun })
	slices.SortFunc(result.jobs, func(a, b api.Job) int { return a.StartedAt.Compare(b.StartedAt) })
	for i, j := range result.jobs {
		logf("job %s ran on %s", j.ID, result.attempt(i).NodeName)
		if err := t.printUnpacking(ctx, j); err != nil {
			return result, err
		}
	}
	return result, t.waitQuiet(ctx)
}

// printUnpacking prints the reasons why a job has not mounted a cache, which would explain a slow round.
func (b *bench) printUnpacking(ctx context.Context, j api.Job) error {
	var log strings.Builder
	if err := b.client.ReadLog(ctx, j.ID, len(j.Attempts), &log); err != nil {
		return err
	}

	for line := range strings.Lines(log.String()) {
		if strings.Contains(line, "instead of mounting it") {
			logf("%s", strings.TrimSpace(line))
		}
	}
	return nil
}

func (b *bench) printFailedLogs(ctx context.Context, build api.Build) {
	for _, j := range build.Jobs {
		if j.Status != fsm.Passed && len(j.Attempts) > 0 {
			if err := b.client.ReadLog(ctx, j.ID, len(j.Attempts), os.Stderr); err != nil {
				logf("read the log of job %s: %v", j.ID, err)
			}
		}
	}
}

// waitQuiet waits until the nodes have finished the work that follows a job, such as copying and deleting its files.
// That work would otherwise slow the next baseline.
func (b *bench) waitQuiet(ctx context.Context) error {
	const interval, quietShare = 500 * time.Millisecond, 0.12 // of one core

	total := func() (seconds float64, err error) {
		nodes, err := b.cpuSeconds()
		for _, n := range nodes {
			seconds += n.own + n.children
		}
		return seconds, err
	}
	return testcluster.Await(ctx, "the nodes to be idle", func(context.Context) (bool, error) {
		before, err := total()
		if err != nil {
			return false, err
		}
		time.Sleep(interval)
		after, err := total()
		return err == nil && after-before < quietShare*interval.Seconds(), err
	})
}

// stepSpan returns the end of the step before the named one, and the end of the named one. The time between them
// includes what narwhal does to prepare the step.
func stepSpan(a api.Attempt, name string) (from, to time.Time, err error) {
	i := slices.IndexFunc(a.Steps, func(s fsm.StepResult) bool { return s.Name == name })
	if i < 0 {
		return from, to, fmt.Errorf("the job has no step %q", name)
	}
	if i == 0 {
		return a.AssignedAt, a.Steps[0].EndedAt, nil
	}
	return a.Steps[i-1].EndedAt, a.Steps[i].EndedAt, nil
}

// samples holds a value of each round, by key.
type samples map[string][]float64

// measure runs the rounds of a part. An additional first round is reported apart, as PART_first_ms: a node may do more
// work when it first uses stored files. Each round must add the key PART_ms.
func (t *typicalBench) measure(part string, round func(samples) error) (samples, error) {
	first := samples{}
	if err := round(first); err != nil {
		return nil, err
	}
	printMetric(part+"_first_ms", first[part+"_ms"][0])

	s := samples{}
	for range t.rounds {
		if err := round(s); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s samples) add(key string, d time.Duration) { s[key] = append(s[key], milliseconds(d)) }

// addStep adds the length of a step's span.
func (s samples) addStep(key string, a api.Attempt, step string) error {
	from, to, err := stepSpan(a, step)
	s.add(key, to.Sub(from))
	return err
}

// addTime adds the time that do takes.
func (s samples) addTime(key string, do func() error) error {
	start := time.Now()
	err := do()
	s.add(key, time.Since(start))
	return err
}

// print prints the median of each key.
func (s samples) print(keys ...string) {
	for _, key := range keys {
		logf("%s: %.0f", key, s[key])
		printMetric(key, percentile(s[key], 50))
	}
}

// printRatio prints the medians of a measurement and its baseline, and their ratio.
func (s samples) printRatio(ratio, key, baseline string) {
	s.print(key, baseline)
	printMetric(ratio, percentile(s[key], 50)/percentile(s[baseline], 50))
}
