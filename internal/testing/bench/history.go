package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// historyScale measures three nodes with BUILDS finished builds in 200 repositories: their memory, the latency of lists
// and pages over REQUESTS requests each, the time to restart, and the throughput relative to an empty cluster in
// ROUNDS rounds of N builds.
//
// The requests have random arguments, and bypass the response cache.
func historyScale(ctx context.Context, b *bench) error {
	// The generated repositories have no remotes, so catch-up would only start git processes that fail.
	builds, args := envInt("BUILDS", 1_000_000), []string{"--rate-limit", "0", "--catch-up=false"}
	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	state, err := b.restoreHistory(ctx, builds, filepath.Join(b.dir, "nodes", "n1"))
	if err != nil {
		return err
	}
	empty := &bench{dir: b.dir, repo: b.repo}
	stopEmpty, err := empty.start(ctx, "empty", "process", args)
	if err != nil {
		return err
	}
	stop, err := b.start(ctx, "nodes", "process", args)
	if err == nil {
		err = errors.Join(b.measureHistory(ctx, empty, state, builds), stop())
	}
	return errors.Join(err, stopEmpty())
}

// restoreHistory generates a history, writes it to a backup, and restores that into a data directory.
func (b *bench) restoreHistory(ctx context.Context, builds int, dataDir string) (*fsm.State, error) {
	logf("generating %d builds", builds)
	seed := filepath.Join(b.dir, "seed")
	store, err := history.Open(seed, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	state, err := generateHistory(ctx, store, builds)
	if err != nil {
		return nil, err
	}
	file, passphraseFile, err := b.writeBackup(ctx, state, store)
	if err != nil {
		return nil, err
	}
	size := int64(0)
	for _, s := range state.Manifest().Segments {
		size += s.Size
	}
	logf("restoring %d segments", len(state.Manifest().Segments))
	printMetric("history_disk_mb", float64(size)/1e6)
	_, err = b.timeCommand(ctx, "snapshot", "restore", file, "--passphrase-file", passphraseFile, "--data-dir", dataDir, "--yes")
	return state, errors.Join(err, os.RemoveAll(seed), os.Remove(file))
}

func (b *bench) measureHistory(ctx context.Context, empty *bench, state *fsm.State, builds int) error {
	logf("waiting until every node has the history")
	for _, n := range b.cluster.Nodes {
		err := testcluster.Await(ctx, n.Name+" to have all segments", func(context.Context) (bool, error) {
			files, err := filepath.Glob(filepath.Join(n.Dir, "history", "*.segment"))
			return len(files) >= len(state.Manifest().Segments), err
		})
		if err != nil {
			return err
		}
	}
	if err := b.checkHistory(ctx, builds); err != nil {
		return err
	}
	peakMB := 0.0
	for _, measure := range []func() error{
		func() error { return b.measureLists(ctx, builds) },
		func() error { return b.compareThroughput(ctx, empty) },
		func() error { return b.measureRestarts(ctx) },
	} {
		if err := measure(); err != nil {
			return err
		}
		for _, n := range b.cluster.Nodes {
			mb, err := memoryMB(n.PID(), "VmHWM:")
			if err != nil {
				return err
			}
			peakMB = max(peakMB, mb)
		}
	}
	printMetric("rss_mb", peakMB)
	return nil
}

// checkHistory verifies that the cluster serves all generated builds.
func (b *bench) checkHistory(ctx context.Context, builds int) error {
	var list struct{ Repos []struct{ Builds int } }
	body, err := getBody(ctx, b.cluster.Nodes[0], "/api/v1/repos?limit=200")
	if err == nil {
		err = json.Unmarshal(body, &list)
	}
	total := 0
	for _, r := range list.Repos {
		total += r.Builds
	}
	if err == nil && total != builds {
		err = fmt.Errorf("the cluster has %d builds in %d repositories, want %d", total, len(list.Repos), builds)
	}
	return err
}

// historyRequests returns one request of each kind, by name, about a random build.
func historyRequests(random *rand.Rand, builds int) map[string]string {
	i := random.IntN(builds)
	c, list := historyCommit(i), "/api/v1/builds?"
	test := "/api/v1/tests/history?suite=suite&repo="
	return map[string]string{
		"newest builds":     list + "limit=50",
		"old builds":        list + fmt.Sprintf("limit=200&cursor=%d", i+1),
		"repository":        list + "repo=" + c.Repo,
		"branch":            list + fmt.Sprintf("branch=feature/change-%d", 1+i/500),
		"repo, status":      list + "status=failed&branch=main&repo=" + c.Repo,
		"unused status":     list + "status=errored",
		"repo, author":      list + "repo=" + c.Repo + "&author=" + url.QueryEscape(c.Author),
		"SHA":               list + "q=" + c.SHA[:7],
		"rare text":         list + fmt.Sprintf("q=proj-%d)", i/10),
		"rare phrase":       list + "q=" + url.QueryEscape(strings.Join(strings.Fields(c.Message)[:4], " ")),
		"absent text":       list + "q=nonexistent",
		"failed jobs":       fmt.Sprintf("/api/v1/jobs?status=failed&cursor=%d", i+1),
		"running jobs":      "/api/v1/jobs?status=running",
		"build":             fmt.Sprintf("/api/v1/builds/%d?", i+1),
		"tests":             fmt.Sprintf("/api/v1/builds/%d/tests?", i+1),
		"failure marks":     fmt.Sprintf("/api/v1/builds/%d/tests?", failedBuildWithTests(i)),
		"test lists":        "/api/v1/tests?repo=" + busyRepo,
		"test history":      test + busyRepo + fmt.Sprintf("&name=Test%d", i%historyTests),
		"old test history":  test + busyRepo + fmt.Sprintf("&name=Test0&cursor=%d", i+1),
		"test, rare branch": test + busyRepo + fmt.Sprintf("&name=Test0&branch=feature/change-%d", 1+i/500),
		"test, quiet repo":  test + quietRepo + "&name=Test0",
		"unknown test":      test + busyRepo + "&name=Nonexistent",
		"tests page":        "/repos/" + busyRepo + "?tab=tests",
		"test page":         "/repos/" + busyRepo + "?tab=tests&suite=suite&test=Test0",
		"insights page":     "/repos/" + c.Repo + "?tab=insights",
		"repositories":      "/api/v1/repos?limit=200",
		"statistics":        "/api/v1/repos/" + c.Repo + "?",
		"badge":             "/badges/" + c.Repo + ".svg?",
		"cc.xml":            "/cc.xml?",
		"builds page":       "/?repo=" + c.Repo,
		"build page":        fmt.Sprintf("/builds/%d?", i+1),
		"repository page":   "/repos/" + c.Repo + "?",
		"page of all repos": "/repos?",
	}
}

// failedBuildWithTests returns the latest build up to i+1 that has a failed test if it is archived, or else build 1.
func failedBuildWithTests(i int) fsm.BuildID {
	for i > 0 && (i%8 != 7 || historyCommit(i).Repo != busyRepo) {
		i--
	}
	return fsm.BuildID(i + 1)
}

// measureLists sends each kind of request to the nodes in turn, and prints the 95th percentile of the slowest kind.
func (b *bench) measureLists(ctx context.Context, builds int) error {
	random := rand.New(rand.NewPCG(2, 0))
	took := make(map[string][]float64)
	for i := range envInt("REQUESTS", 100) {
		for name, path := range historyRequests(random, builds) {
			start := time.Now()
			// The extra parameter keeps the response cache from answering.
			if _, err := getBody(ctx, b.cluster.Nodes[i%len(b.cluster.Nodes)], fmt.Sprintf("%s&request=%d", path, i)); err != nil {
				return err
			}
			took[name] = append(took[name], milliseconds(time.Since(start)))
		}
	}
	slowest := 0.0
	for _, name := range slices.Sorted(maps.Keys(took)) {
		logf("%-18s p50 %6.1f ms, p95 %6.1f ms", name, percentile(took[name], 50), percentile(took[name], 95))
		slowest = max(slowest, percentile(took[name], 95))
	}
	printMetric("list_p95_ms", slowest)
	return nil
}

// compareThroughput runs rounds of builds alternately on this cluster and on an empty one, and prints the ratio of
// their median rates.
func (b *bench) compareThroughput(ctx context.Context, empty *bench) error {
	n, rounds := envInt("N", 400), envInt("ROUNDS", 3)
	if _, err := b.repo.Commit("first", smallProject("true", "")); err != nil {
		return err
	}
	shas, err := b.repo.Commits(n*rounds + 1)
	if err != nil {
		return err
	}
	if err := errors.Join(empty.warmUp(ctx, shas[0]), b.warmUp(ctx, shas[0])); err != nil {
		return err
	}
	rates := make(map[*bench][]float64)
	order := []*bench{empty, b}
	for round := range rounds {
		for _, target := range order {
			rate, err := target.measureThroughput(ctx, shas[1+round*n:][:n], fmt.Sprintf("round-%d", round))
			if err != nil {
				return err
			}
			rates[target] = append(rates[target], rate)
		}
		slices.Reverse(order)
	}
	logf("builds per second: %.1f when empty, %.1f with the history", rates[empty], rates[b])
	printMetric("throughput_ratio", percentile(rates[b], 50)/percentile(rates[empty], 50))
	return nil
}

// measureRestarts kills and restarts each node in turn. It prints the longest time from the start of a process until
// it has listed the repositories, which needs the index of every segment.
func (b *bench) measureRestarts(ctx context.Context) error {
	var longest time.Duration
	for _, n := range b.cluster.Nodes {
		if err := n.Kill(); err != nil {
			return err
		}
		start := time.Now()
		if err := n.Launch(); err != nil {
			return err
		}
		err := testcluster.Await(ctx, n.Name+" to serve the history", func(ctx context.Context) (bool, error) {
			body, err := getBody(ctx, n, "/api/v1/repos")
			return err == nil && strings.Contains(string(body), historyRepo(0)), err
		})
		if err != nil {
			return err
		}
		longest = max(longest, time.Since(start))
		if err := b.cluster.WaitReady(ctx); err != nil {
			return err
		}
	}
	printMetric("restart_s", longest.Seconds())
	return nil
}

// getBody returns the body of a node's successful response.
func getBody(ctx context.Context, n *testcluster.Node, path string) ([]byte, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, n.API+path, nil)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Authorization", "Bearer "+n.Token)
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %.300s", path, resp.Status, body)
	}
	return body, err
}
