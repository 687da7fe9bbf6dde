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
	env           string // the entries of a YAML mapping
	root, modules string // GOROOT and GOMODCACHE
	volumes       string // the entries of a YAML list, for a job in a container
	changes       int
}

// buildCache compares jobs that build narwhal with the build cache and with a GOCACHE that stays on the host: first
// with both empty, and then ROUNDS times after a change of one line, each time on a node that has just joined. Last,
// it repeats those rounds on one node with the Docker executor.
//
// The times are those of the jobs after their checkout. A new node fetches and unpacks the packages within that time.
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

	s := samples{}
	for range envInt("ROUNDS", 5) {
		logf("rebuilding on a new node")
		node, err := b.cluster.Add(ctx, "--no-voter")
		if err != nil {
			return err
		}
		if cached, err = g.rebuild(ctx, node, s); err != nil {
			return err
		}
	}
	printRebuilds(s, "warm_local", "other_node")
	printMetric("other_node_read_mb", float64(cached.BuildCache[0].BytesRead)/1e6)
	return g.onSameNode(ctx)
}

// onSameNode rebuilds in containers on one node. Its first job, for which it unpacks the cache, is reported apart.
func (g *goBuild) onSameNode(ctx context.Context) error {
	if err := g.client.SetSetting(ctx, "", "capabilities", "volumes"); err != nil {
		return err
	}
	allow := fmt.Sprintf("volumes=%s:ro,volumes=%s:ro,volumes=%s", g.root, g.modules, g.goCache())
	node, err := g.cluster.Add(ctx, "--no-voter", "--executor", "docker", "--allow", allow)
	if err != nil {
		return err
	}
	g.volumes = fmt.Sprintf(`"%[1]s:%[1]s:ro", "%[2]s:%[2]s:ro", "%[3]s:%[3]s"`, g.root, g.modules, g.goCache())

	logf("rebuilding in containers on one node")
	first, err := g.rebuild(ctx, node, samples{})
	if err != nil {
		return err
	}
	printMetric("same_node_first_s", jobSeconds(first))

	s := samples{}
	for range envInt("ROUNDS", 5) {
		if _, err := g.rebuild(ctx, node, s); err != nil {
			return err
		}
	}
	printRebuilds(s, "same_node_local", "same_node")
	return nil
}

// rebuild changes a line, builds in both ways, and adds the times to s. The order alternates.
func (g *goBuild) rebuild(ctx context.Context, node *testcluster.Node, s samples) (cached api.Attempt, err error) {
	round := g.changes
	g.changes++
	if err := g.changeLine(round); err != nil {
		return cached, err
	}

	local, cached, err := g.compare(ctx, node, round%2 == 0)
	logf("%.1f s with the build cache, %.1f s with GOCACHE", jobSeconds(cached), jobSeconds(local))
	s["local"] = append(s["local"], jobSeconds(local))
	s["cached"] = append(s["cached"], jobSeconds(cached))
	return cached, err
}

func printRebuilds(s samples, localKey, cachedKey string) {
	local, cached := percentile(s["local"], 50), percentile(s["cached"], 50)
	printMetric(localKey+"_p50_s", local)
	printMetric(cachedKey+"_p50_s", cached)
	printMetric(cachedKey+"_ratio", cached/local)
}

func (g *goBuild) goCache() string { return filepath.Join(g.dir, "gocache") }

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
	env := fmt.Sprintf(`PATH: %q, GOMODCACHE: %q, GOPROXY: "off", CGO_ENABLED: "0", GOFLAGS: %q`,
		filepath.Join(root, "bin")+":/usr/bin:/bin", modules, "-trimpath -buildvcs=false -tags=disable_grpc_modules")
	return &goBuild{bench: b, env: env, root: root, modules: modules}, nil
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
			local, err = g.build(ctx, node, "[]", g.goCache())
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
image: %s
volumes: [%s]
resources: {cpu: %d, memory: 6Gi}
build_cache: %s
env: {%s, GOCACHE: %q}
steps: [{command: go build -o built %s}]
`, node.Name, image, g.volumes, runtime.NumCPU(), tools, g.env, goCache, cmp.Or(os.Getenv("PKG"), "./cmd/narwhal"))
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
