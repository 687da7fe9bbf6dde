package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// changedFile is in a package in the middle of narwhal's import graph.
const changedFile = "sched/timeout.go"

// goBuild builds this repository in jobs, with this host's Go and modules.
type goBuild struct {
	*bench
	env string // the entries of a YAML mapping
}

// buildCache compares jobs that build narwhal with the build cache and with a GOCACHE that stays on the host: first
// with both empty, and then ROUNDS times after a change of one line, each time on a node that has just joined.
func buildCache(ctx context.Context, b *bench) error {
	g, err := newGoBuild(ctx, b)
	if err != nil {
		return err
	}
	logf("building twice from nothing")
	local, cached, err := g.compare(ctx, b.cluster.Nodes[0], true)
	if err != nil {
		return err
	}
	printMetric("cold_s", jobSeconds(cached))
	printMetric("cold_ratio", jobSeconds(cached)/jobSeconds(local))
	printMetric("cold_written_mb", float64(cached.BuildCache[0].BytesWritten)/1e6)
	var localTimes, cachedTimes []float64
	for round := range envInt("ROUNDS", 5) {
		logf("rebuilding on a new node")
		node, err := b.cluster.Add(ctx, "--no-voter")
		if err != nil {
			return err
		}
		if err := g.changeLine(round); err != nil {
			return err
		}
		if local, cached, err = g.compare(ctx, node, round%2 == 0); err != nil {
			return err
		}
		localTimes, cachedTimes = append(localTimes, jobSeconds(local)), append(cachedTimes, jobSeconds(cached))
	}
	printMetric("warm_local_p50_s", percentile(localTimes, 50))
	printMetric("other_node_p50_s", percentile(cachedTimes, 50))
	printMetric("other_node_ratio", percentile(cachedTimes, 50)/percentile(localTimes, 50))
	printMetric("other_node_read_mb", float64(cached.BuildCache[0].BytesRead)/1e6)
	return nil
}

// newGoBuild copies the files of HEAD into the benchmark's repository.
func newGoBuild(ctx context.Context, b *bench) (*goBuild, error) {
	export := exec.CommandContext(ctx, "sh", "-c", `git archive HEAD | tar -x -C "$0"`, b.repo.Dir)
	if out, err := export.CombinedOutput(); err != nil {
		return nil, fmt.Errorf("export HEAD: %w: %s", err, out)
	}
	out, err := exec.CommandContext(ctx, "go", "env", "GOROOT", "GOMODCACHE").Output()
	if err != nil {
		return nil, fmt.Errorf("go env: %w", err)
	}
	root, modules, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	return &goBuild{b, fmt.Sprintf(`PATH: %q, GOMODCACHE: %q, GOPROXY: "off", CGO_ENABLED: "0", GOFLAGS: %q`,
		filepath.Join(root, "bin")+":/usr/bin:/bin", modules, "-trimpath -buildvcs=false -tags=disable_grpc_modules")}, nil
}

func (g *goBuild) changeLine(round int) error {
	text, err := os.ReadFile(filepath.Join(g.repo.Dir, changedFile))
	if err == nil {
		_, err = g.repo.Commit("change", map[string]string{changedFile: fmt.Sprintf("%svar round%d = 1\n", text, round)})
	}
	return err
}

// compare builds the current files on a node in both ways.
func (g *goBuild) compare(ctx context.Context, node *testcluster.Node, cachedFirst bool) (local, cached api.Attempt, err error) {
	for _, useCache := range []bool{cachedFirst, !cachedFirst} {
		if useCache {
			cached, err = g.build(ctx, node, "[go]", "")
		} else {
			local, err = g.build(ctx, node, "[]", filepath.Join(g.dir, "gocache"))
		}
		if err != nil {
			return local, cached, err
		}
	}
	if len(cached.BuildCache) == 0 {
		err = errors.New("the job did not use the build cache; it needs Go 1.24 or later")
	}
	return local, cached, err
}

func (g *goBuild) build(ctx context.Context, node *testcluster.Node, tools, goCache string) (api.Attempt, error) {
	file := fmt.Sprintf(`labels: {node: %s}
resources: {cpu: %d, memory: 6Gi}
build_cache: %s
env: {%s, GOCACHE: %q}
steps: [{command: go build -o built %s}]
`, node.Name, runtime.NumCPU(), tools, g.env, goCache, cmp.Or(os.Getenv("PKG"), "./cmd/narwhal"))
	sha, err := g.repo.Commit("pipeline", map[string]string{"narwhal.yml": file})
	if err != nil {
		return api.Attempt{}, err
	}
	build, err := g.trigger(ctx, sha, sha)
	if err == nil {
		build, err = g.waitPassed(ctx, build.ID)
	}
	if err != nil {
		return api.Attempt{}, err
	}
	return build.Jobs[len(build.Jobs)-1].Attempts[0], nil
}

// jobSeconds includes fetching and saving the cache, but not the checkout.
func jobSeconds(a api.Attempt) float64 { return a.EndedAt.Sub(a.StartedAt).Seconds() }
