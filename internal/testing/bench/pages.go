package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"path/filepath"
	"slices"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
)

// pages measures the web UI of a cluster with a history of BUILDS builds: the server's response time and, in
// Chromium, the transfer size and the time to first contentful paint. For each metric it prints the value of the
// worst page.
func pages(ctx context.Context, b *bench) error {
	builds := envInt("BUILDS", 10_000)
	logf("generating a state with %d builds", builds)
	state, err := generateState(builds)
	if err != nil {
		return err
	}
	logf("building narwhal")
	if err := testcluster.Build(ctx, ".", b.binary()); err != nil {
		return err
	}
	file, passphraseFile, err := b.writeBackup(ctx, state, nil)
	if err != nil {
		return err
	}
	if _, err := b.timeCommand(ctx, "snapshot", "restore", file, "--passphrase-file", passphraseFile, "--data-dir",
		filepath.Join(b.dir, "nodes", "n1"), "--yes"); err != nil {
		return err
	}
	stop, err := b.start(ctx, "nodes", "process", []string{"--rate-limit", "1000000"})
	if err != nil {
		return err
	}
	return errors.Join(b.measurePages(ctx), stop())
}

// page is a page of the web UI with its measurements.
type page struct {
	name, path string
	serveTimes []float64 // ms from the request to the end of the response
	wireKB     []float64 // including all resources, with an empty cache
	paintTimes []float64 // ms from navigation to first contentful paint
}

// measurePages measures every kind of page on a follower, which must query the leader for some of the content.
func (b *bench) measurePages(ctx context.Context) (err error) {
	all, err := b.pageList(ctx)
	if err != nil {
		return err
	}
	leader, err := b.cluster.Leader(ctx)
	if err != nil {
		return err
	}
	node := b.cluster.Nodes[slices.IndexFunc(b.cluster.Nodes, func(n *testcluster.Node) bool { return n != leader })]
	if err := measureServing(ctx, node, all); err != nil {
		return err
	}
	tab, closeBrowser, err := openBrowser(ctx, node)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, closeBrowser()) }()
	if err := measurePaint(tab, node, all); err != nil {
		return err
	}
	latencies, err := b.measureLiveLog(tab, node)
	if err != nil {
		return err
	}
	for _, p := range all {
		logf("%-22s %6.1f ms served (p95), %6.1f KB, painted after %4.0f ms  %s",
			p.name, percentile(p.serveTimes, 95), percentile(p.wireKB, 50), percentile(p.paintTimes, 50), p.path)
	}
	worst := func(key string, metric func(*page) float64) {
		p := slices.MaxFunc(all, func(a, b *page) int { return cmp.Compare(metric(a), metric(b)) })
		logf("worst page by %s: %s", key, p.name)
		printMetric(key, metric(p))
	}
	worst("server_p95_ms", func(p *page) float64 { return percentile(p.serveTimes, 95) })
	worst("wire_kb", func(p *page) float64 { return percentile(p.wireKB, 50) })
	worst("first_paint_ms", func(p *page) float64 { return percentile(p.paintTimes, 50) })
	printMetric("live_p50_ms", percentile(latencies, 50))
	printMetric("live_p95_ms", percentile(latencies, 95))
	return nil
}

// pagesPipeline has twelve jobs. One prints 1,000 distinct lines, and two print 100,000. One of those fails, with an
// error in the middle of its log.
const pagesPipeline = `name: pages
resources: {cpu: 50m, memory: 16Mi}
env:
  PRINT: 'BEGIN { for (i = 0; i < n; i++) printf "src/part%d.c:%d: warning: variable v%d is set and not used\n", i % 37, i * 7919 % 1000, i * 104729 % 65521 }'
jobs:
  long: {steps: [{name: print, command: 'awk -v n=1000 "$PRINT"'}]}
  longest: {steps: [{name: print, command: 'awk -v n=100000 "$PRINT"'}]}
  broken:
    allow_failure: true
    steps: [{name: print, command: 'awk -v n=50000 "$PRINT"; echo "a.c:1:1: error: no"; awk -v n=50000 "$PRINT"; exit 1'}]
  after: {needs: [long], matrix: {part: [1, 2, 3, 4, 5, 6, 7, 8, 9]}, steps: [{name: step, command: "true"}]}
`

// pageList runs a build, and returns one page of each kind plus the pages that scan all builds.
func (b *bench) pageList(ctx context.Context) ([]*page, error) {
	sha, err := b.repo.Commit("pages", map[string]string{"narwhal.yml": pagesPipeline})
	if err != nil {
		return nil, err
	}
	build, err := b.trigger(ctx, sha, "pages")
	if err != nil {
		return nil, err
	}
	if _, err := b.waitPassed(ctx, build.ID); err != nil {
		return nil, err
	}
	return []*page{
		{name: "builds", path: "/"},
		{name: "older builds", path: fmt.Sprintf("/?before=%d", build.ID/2)},
		{name: "builds of a repository", path: "/?repo=acme/service-7"},
		{name: "failed builds", path: "/?status=failed"},
		{name: "search, one match", path: fmt.Sprintf("/?q=commit+%d+", build.ID/10)},
		{name: "search, no match", path: "/?q=nobody+wrote+this"},
		{name: "build", path: fmt.Sprintf("/builds/%d", build.ID)},
		{name: "old build", path: fmt.Sprintf("/builds/%d", build.ID/2)},
		{name: "log", path: fmt.Sprintf("/jobs/%s/log", fsm.JobID{Build: build.ID, Seq: 1})},
		{name: "log of 100,000 lines", path: fmt.Sprintf("/jobs/%s/log", fsm.JobID{Build: build.ID, Seq: 2})},
		{name: "cause in 100,000 lines", path: fmt.Sprintf("/jobs/%s/log", fsm.JobID{Build: build.ID, Seq: 3})},
		{name: "approvals", path: "/approvals"},
		{name: "repositories", path: "/repos"},
		{name: "repository", path: "/repos/acme/service-7"},
		{name: "insights", path: "/repos/acme/service-7?tab=insights"},
		{name: "tests", path: "/repos/acme/service-7?tab=tests"},
		{name: "repository settings", path: "/settings/repos/acme/service-7"},
		{name: "cluster", path: "/nodes"},
		{name: "events", path: "/events"},
		{name: "API", path: "/api"},
	}, nil
}

// measureServing signs in and requests each page N times, interleaved.
func measureServing(ctx context.Context, n *testcluster.Node, all []*page) error {
	times := envInt("N", 100)
	logf("requesting %d pages %d times each", len(all), times)
	jar, err := cookiejar.New(nil)
	if err != nil {
		return err
	}
	c := &http.Client{Jar: jar}
	defer c.CloseIdleConnections()
	resp, err := c.PostForm(n.API+"/login", url.Values{"token": {n.Token}})
	if err != nil {
		return err
	}
	if err := resp.Body.Close(); err != nil {
		return err
	}
	for range times {
		for _, p := range all {
			took, err := timeGet(ctx, c, n.API+p.path)
			if err != nil {
				return err
			}
			p.serveTimes = append(p.serveTimes, took)
		}
	}
	return nil
}

// timeGet returns the time to download a page, without decompressing it.
func timeGet(ctx context.Context, c *http.Client, target string) (ms float64, err error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return 0, err
	}
	req.Header.Set("Accept", "text/html")
	req.Header.Set("Accept-Encoding", "gzip") // if set explicitly, net/http does not decompress
	start := time.Now()
	resp, err := c.Do(req)
	if err != nil {
		return 0, err
	}
	defer func() { _ = resp.Body.Close() }()
	if _, err := io.Copy(io.Discard, resp.Body); err != nil {
		return 0, err
	}
	if resp.StatusCode != http.StatusOK || resp.Header.Get(api.HeaderIndex) == "" {
		return 0, fmt.Errorf("GET %s: %s", target, resp.Status)
	}
	return milliseconds(time.Since(start)), nil
}
