// Command bench runs one benchmark. It prints the results as key=value on standard output, and its progress on
// standard error. Most benchmarks use a cluster of three real nodes on this host, with fsync enabled. The results
// depend on the hardware, so they are not checked against thresholds.
//
// Upper-case names in the comments, such as N, ROUNDS and SECONDS, are environment variables that configure a
// benchmark.
package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// benchmark describes a benchmark that can be selected by name.
type benchmark struct {
	executor string // executor of the nodes; if empty, no cluster is started
	run      func(context.Context, *bench) error
	args     []string // extra flags for the nodes
}

var benchmarks = map[string]benchmark{
	"latency":    {executor: "process", run: latency},
	"throughput": {executor: "process", run: throughput},
	"failover":   {executor: "process", run: failover},
	"starved":    {executor: cmp.Or(os.Getenv("EXECUTOR"), "process"), run: starved},
	"compile":    {run: withForgeAndExecutor("docker", compile)},
	"idle":       {executor: "process", run: idle},
	"nodes":      {executor: "process", run: manyNodes},
	"steps":      {executor: "docker", run: steps},
	"docker":     {executor: "docker", run: containers},
	"engine":     {run: privateEngine},
	"cancel":     {executor: "docker", run: cancel},
	"logs":       {executor: "docker", run: logs, args: []string{"--log-limit", "200Mi"}}, // must hold 100 MB
	"followers":  {executor: "process", run: followers},
	"logcopies":  {executor: "process", run: logCopies},
	"api":        {run: apiLoad},
	"scale":      {executor: "process", run: scale, args: []string{"--plan-only"}},
	"heal":       {run: heal},
	"drill":      {run: drill},
	"rerun":      {run: rerun},
	"chaos":      {run: runChaos},
	"checkout":   {run: checkouts},
	"fresh":      {run: withForge(fresh)},
	"bigrepo":    {run: withForge(bigRepo)},
	"cache":      {executor: "process", run: caches},
	"buildcache": {executor: "process", run: buildCache},
	"pull":       {run: pull},
	"snapshot":   {run: snapshots},
	"history":    {run: historyScale},
	"pages":      {run: pages},
	"reuse":      {executor: "docker", run: reuseResults},
	"workflow":   {executor: "docker", run: workflows},
	"typical":    {run: withForgeAndExecutor("docker", typical)},
	"release":    {run: againstRelease},
}

func main() {
	if len(os.Args) != 2 || benchmarks[os.Args[1]].run == nil {
		fmt.Fprintln(os.Stderr, "bench: want one of", strings.Join(slices.Sorted(maps.Keys(benchmarks)), ", "))
		os.Exit(2)
	}
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM)
	err := run(ctx, os.Args[1])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

// bench holds the cluster under test and the repository that it builds.
type bench struct {
	cluster *testcluster.Cluster
	client  *client.Client
	repo    *testcluster.Repository
	dir     string
}

func run(ctx context.Context, name string) (err error) {
	dir, err := os.MkdirTemp("", "narwhal-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	b := &bench{dir: dir}
	if b.repo, err = testcluster.NewRepository(filepath.Join(dir, "repository"), "bench/small"); err != nil {
		return err
	}
	if benchmarks[name].executor == "" {
		return benchmarks[name].run(ctx, b)
	}
	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	stop, err := b.start(ctx, "nodes", benchmarks[name].executor, benchmarks[name].args)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()
	return benchmarks[name].run(ctx, b)
}

func (b *bench) binary() string { return filepath.Join(b.dir, "narwhal") }

// start starts a cluster in a subdirectory, and makes it the cluster under test.
func (b *bench) start(ctx context.Context, dir, executor string, args []string) (stop func() error, err error) {
	logf("starting three nodes")
	b.cluster, err = testcluster.Start(ctx, testcluster.Options{Binary: b.binary(), Dir: filepath.Join(b.dir, dir),
		Executor: executor, Args: args})
	if err != nil {
		return nil, err
	}
	if b.client, err = b.cluster.Client(); err != nil {
		return nil, errors.Join(err, b.cluster.Close())
	}
	return b.cluster.Close, nil
}

func logf(format string, args ...any) { fmt.Fprintf(os.Stderr, "bench: "+format+"\n", args...) }

// smallProject returns the files of a project with one job of one step. The job requests few resources, so that many
// can run at once.
func smallProject(command string, extra string) map[string]string {
	return map[string]string{
		"narwhal.yml": "name: small\nresources: {cpu: 50m, memory: 16Mi}\n" + extra +
			"steps:\n  - name: step\n    command: " + strconv.Quote(command) + "\n",
		"README": "A small repository.\n",
	}
}

// trigger starts a build and returns it once it has been accepted.
func (b *bench) trigger(ctx context.Context, sha, key string) (api.Build, error) {
	return b.client.CreateBuild(ctx, api.NewBuild{Repo: b.repo.Name, CloneURL: b.repo.URL(), SHA: sha, Ref: "refs/heads/main"}, key)
}

// warmUp builds a commit several times, so that the nodes have their mirrors and connections.
func (b *bench) warmUp(ctx context.Context, sha string) error {
	for i := range 2 * len(b.cluster.Nodes) {
		build, err := b.trigger(ctx, sha, fmt.Sprintf("warm-%s-%d", sha, i))
		if err != nil {
			return err
		}
		if _, err := b.waitPassed(ctx, build.ID); err != nil {
			return err
		}
	}
	return nil
}

// waitPassed waits until a build has finished. It returns an error if the build did not pass.
func (b *bench) waitPassed(ctx context.Context, id fsm.BuildID) (last api.Build, err error) {
	err = b.client.FollowBuild(ctx, id, func(build api.Build) error { last = build; return nil })
	if err == nil && last.Status != fsm.Passed {
		err = fmt.Errorf("build %d %s: %s", last.ID, last.Status, last.Reason)
	}
	return last, err
}

// waitAllFinished waits until all builds have finished.
func (b *bench) waitAllFinished(ctx context.Context) error {
	return testcluster.Await(ctx, "all builds to finish", func(ctx context.Context) (bool, error) {
		s, err := b.client.Status(ctx)
		if err != nil {
			return false, err
		}
		return s.Builds.Live == 0, fmt.Errorf("%d builds unfinished, %d jobs queued, %d jobs assigned",
			s.Builds.Live, s.Jobs.Queued, s.Jobs.Placed)
	})
}

// listBuilds returns the builds from the newest down to oldest, inclusive.
func (b *bench) listBuilds(ctx context.Context, oldest fsm.BuildID) ([]api.Build, error) {
	var out []api.Build
	filter := client.Filter{Limit: 200}
	for {
		page, err := b.client.Builds(ctx, filter)
		if err != nil {
			return nil, err
		}
		for _, build := range page.Builds {
			if build.ID < oldest {
				return out, nil
			}
			out = append(out, build)
		}
		if page.Next == 0 {
			return out, nil
		}
		filter.Before = page.Next
	}
}

// envInt returns the positive integer in an environment variable, or fallback if there is none.
func envInt(name string, fallback int) int {
	if n, err := strconv.Atoi(os.Getenv(name)); err == nil && n > 0 {
		return n
	}
	return fallback
}

func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// percentile returns the nearest-rank percentile p (0 to 100) of values.
func percentile(values []float64, p float64) float64 {
	if len(values) == 0 {
		return math.NaN()
	}
	sorted := slices.Sorted(slices.Values(values))
	rank := int(math.Ceil(p / 100 * float64(len(sorted))))
	return sorted[max(rank, 1)-1]
}

func printMetric(key string, value float64) {
	fmt.Printf("%s=%s\n", key, strconv.FormatFloat(math.Round(value*100)/100, 'f', -1, 64))
}
