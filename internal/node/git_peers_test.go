package node_test

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// countPacks returns the URL of a proxy for a git server, and the number of packs that have passed through it.
func countPacks(t *testing.T, server string) (string, *atomic.Int64) {
	target, err := url.Parse(server)
	must(t, err)
	proxy, packs := httputil.NewSingleHostReverseProxy(target), new(atomic.Int64)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	proxy.ModifyResponse = func(resp *http.Response) error {
		body, err := io.ReadAll(resp.Body)
		if bytes.Contains(body, []byte("packfile\n")) {
			packs.Add(1)
		}
		resp.Body = io.NopCloser(bytes.NewReader(body))
		return err
	}
	front := httptest.NewServer(proxy)
	t.Cleanup(front.Close)
	return front.URL, packs
}

// TestNodesShareCommits sends objects in both directions between a voter and a node without the replicated state.
func TestNodesShareCommits(t *testing.T) {
	needs.Time(t)
	cluster := testnode.Start(t, 2, nil)
	c, ctx, repos := cluster.Client(t), testnode.Context(t), []string{"acme/full", "acme/shallow"}
	forge := (&forgetest.Forge{Kind: "gitea", Projects: repos, Public: repos}).Start(t)
	server, packs := countPacks(t, forge.URL)
	build := func(repo, sha string, wantPacks int64) {
		t.Helper()
		request := api.NewBuild{Repo: repo, CloneURL: server + "/" + repo + ".git", SHA: sha, Ref: "refs/heads/main"}
		b, err := c.CreateBuild(ctx, request, client.NewKey())
		must(t, err)
		wantStatus(t, waitBuild(t, c, b.ID), fsm.Passed)
		if got := packs.Swap(0); got != wantPacks {
			t.Errorf("build %d: the forge sent %d packs, want %d", b.ID, got, wantPacks)
		}
	}
	commitJobs := func(repo, text string) string {
		return forge.Commit(t, repo, "main", map[string]string{"narwhal.yml": smallJobs + text})
	}
	onBothNodes := func(commits string) string {
		steps := "steps: [{command: 'test $(git rev-list --count HEAD) = " + commits + "'}]"
		return "jobs:\n  a: {labels: {node: n1}, " + steps + "}\n  b: {labels: {node: n2}, " + steps + "}\n"
	}
	for _, repo := range repos {
		commitJobs(repo, passes)
	}
	build("acme/full", commitJobs("acme/full", onBothNodes("2")), 2) // the plan's commit, and one clone
	build("acme/shallow", commitJobs("acme/shallow", "clone: {depth: 1}\n"+onBothNodes("1")), 1)

	for _, first := range cluster.Nodes {
		sha := commitJobs("acme/full", "# "+first.Config.Name+"\n"+passes)
		for _, onFirst := range []bool{true, false} {
			for _, n := range cluster.Nodes {
				change := c.Drain
				if (n == first) == onFirst {
					change = c.Resume
				}
				_, err := change(ctx, n.Config.Name)
				must(t, err)
			}
			build("acme/full", sha, map[bool]int64{true: 1, false: 0}[onFirst])
		}
	}
}
