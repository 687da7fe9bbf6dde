package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// bigRepo measures the first build of a large repository on a node, from the webhook to the status. Each figure is the
// median of ROUNDS rounds.
//
// The repository is generated once and kept in $NARWHAL_CACHE. cold_shallow_ratio compares a build with "depth: 1" to
// git clone --depth 1. cold_full_ratio compares a build with default settings to git clone, and peer_ratio the same on a
// second node. The keys that end in _forge_kib count the bytes that the forge served during the build. Each round of
// "narwhal push" then changes one line. first_push_kib counts the first upload, with headers, to a cluster that has a
// mirror. push_kib is the most that a later one sent, and push_ratio compares its time to a webhook build on the same node.
// Last, cold_full is repeated with a connected forge, whose API the plan reads instead of fetching.
//
// The repository is empty when it is added, so no mirror is started before a cold build.
func bigRepo(ctx context.Context, b *bench, f *forge) error {
	r, err := newLargeRepo(ctx, b, f)
	if err != nil {
		return err
	}
	if err := r.compareWithClone(ctx, "cold_shallow", r.coldShallow, "--depth=1"); err != nil {
		return err
	}
	if err := r.compareWithClone(ctx, "cold_full", r.coldFull); err != nil {
		return err
	}
	if err := r.compareWithClone(ctx, "peer", r.secondNode); err != nil {
		return err
	}
	if err := r.comparePushes(ctx); err != nil {
		return err
	}
	if err := f.connect(ctx); err != nil {
		return err
	}
	return r.compareWithClone(ctx, "cold_full_connected", r.coldFull)
}

// largeRepo is a copy of the generated repository, with a working tree. The forge serves it under any number of names.
type largeRepo struct {
	*testcluster.Repository
	bench *bench
	forge *forge
}

func newLargeRepo(ctx context.Context, b *bench, f *forge) (*largeRepo, error) {
	size := repoSize{commits: envInt("COMMITS", 40_000), files: envInt("FILES", 4000), mib: envInt("MB", 120)}
	cached, err := cachedRepo(ctx, size)
	if err != nil {
		return nil, err
	}
	packs, err := filepath.Glob(filepath.Join(cached, "objects/pack/*.pack"))
	if err != nil || len(packs) != 1 {
		return nil, fmt.Errorf("%s has %d packs instead of one; delete it", cached, len(packs))
	}
	info, err := os.Stat(packs[0])
	if err != nil {
		return nil, err
	}
	printMetric("repo_mib", float64(info.Size())/(1<<20))
	dir := f.dir("bench/large")
	_, err = runIn(ctx, b.dir, "git", "clone", "--quiet", "--config", "gc.auto=0", cached, dir)
	return &largeRepo{&testcluster.Repository{Name: "bench/large", Dir: dir}, b, f}, err
}

// addAs serves the repository under a new name, for which no node has a mirror. It is empty when it is added, because a
// node would otherwise start to clone it.
func (r *largeRepo) addAs(ctx context.Context, name string) error {
	dir := r.forge.dir(name)
	if _, err := runIn(ctx, r.bench.dir, "git", "init", "--quiet", "--bare", dir); err != nil {
		return err
	}
	if err := r.forge.add(ctx, name); err != nil {
		return err
	}
	options := api.RepoOptions{Settings: map[string]string{"default-branch": "main"}} // an empty remote reports none
	if _, err := r.bench.client.ChangeRepo(ctx, name, api.RepoChange{RepoOptions: options}); err != nil {
		return err
	}
	return errors.Join(os.RemoveAll(dir), os.Symlink(r.Dir, dir))
}

// commitPipeline commits a narwhal.yml with one step and the given top-level keys.
func (r *largeRepo) commitPipeline(name, keys string) (p push, err error) {
	p.repo = name
	if p.before, err = r.Git("rev-parse", "HEAD"); err == nil {
		p.after, err = r.Commit(name, smallProject("true", keys))
	}
	return p, err
}

// coldShallow returns a push whose job needs only one commit.
func (r *largeRepo) coldShallow(_ context.Context, name string) (push, error) {
	return r.commitPipeline(name, "clone: {depth: 1}\n")
}

// coldFull returns a push whose job needs the full history.
func (r *largeRepo) coldFull(_ context.Context, name string) (push, error) {
	return r.commitPipeline(name, "")
}

// secondNode builds the repository on one node, and returns a push whose job needs the full history on another.
func (r *largeRepo) secondNode(ctx context.Context, name string) (push, error) {
	onNode := func(i int) string { return "labels: {node: " + r.bench.cluster.Nodes[i].Name + "}\n" }
	p, err := r.commitPipeline(name, onNode(0))
	if err != nil {
		return p, err
	}
	first, err := r.forge.build(ctx, p)
	if err != nil {
		return p, err
	}
	logf("the first node took %s", first.Round(time.Millisecond))
	return r.commitPipeline(name, onNode(1))
}

// compareWithClone times the build of the push that prepare returns, and then "git clone" with the given flags. It
// prints the figures with the prefix key.
func (r *largeRepo) compareWithClone(ctx context.Context, key string,
	prepare func(ctx context.Context, name string) (push, error), flags ...string) error {
	var built, cloned, served []float64
	for round := range envInt("ROUNDS", 3) {
		logf("%s, round %d", key, round+1)
		name := fmt.Sprintf("bench/%s-%d", key, round)
		if err := r.addAs(ctx, name); err != nil {
			return err
		}
		p, err := prepare(ctx, name)
		if err != nil {
			return err
		}
		if strings.HasPrefix(key, "cold_") && r.hasMirror(name) {
			return fmt.Errorf("%s is not cold: a node has a mirror before the build", name)
		}
		before := r.forge.gitBytes.Load()
		took, err := r.forge.build(ctx, p)
		if err != nil {
			return err
		}
		built, served = append(built, took.Seconds()), append(served, float64(r.forge.gitBytes.Load()-before)/1024)
		if took, err = r.timeClone(ctx, name, flags); err != nil {
			return err
		}
		cloned = append(cloned, took.Seconds())
	}
	printMetric(key+"_s", percentile(built, 50))
	printMetric(key+"_clone_s", percentile(cloned, 50))
	printMetric(key+"_ratio", percentile(built, 50)/percentile(cloned, 50))
	printMetric(key+"_forge_kib", percentile(served, 50))
	return nil
}

// hasMirror reports whether a node has started a mirror of the repository with this name.
func (r *largeRepo) hasMirror(name string) bool {
	for _, node := range r.bench.cluster.Nodes {
		labels, _ := filepath.Glob(filepath.Join(node.Dir, "mirrors", "*", "narwhal.json")) // the pattern is valid
		for _, path := range labels {
			if label, _ := os.ReadFile(path); strings.Contains(string(label), strconv.Quote(name)) {
				return true
			}
		}
	}
	return false
}

func (r *largeRepo) timeClone(ctx context.Context, name string, flags []string) (time.Duration, error) {
	dir := filepath.Join(r.bench.dir, "clone")
	defer os.RemoveAll(dir)
	start := time.Now()
	_, err := runIn(ctx, r.bench.dir, slices.Concat([]string{"git", "clone", "--quiet"}, flags,
		[]string{r.forge.cloneURL(name), dir})...)
	return time.Since(start), err
}
