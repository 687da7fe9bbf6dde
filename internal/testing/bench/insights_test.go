package main

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/history"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
	"github.com/codepr/narwhal/web"
)

// BenchmarkInsights measures the API and the page with BUILDS builds, by default 1,000,000. A quiet repository has all its
// builds in the archive.
func BenchmarkInsights(b *testing.B) {
	store, err := history.Open(b.TempDir(), nil, slog.New(slog.DiscardHandler))
	if err != nil {
		b.Fatal(err)
	}
	state, err := generateHistory(b.Context(), store, envInt("BUILDS", 1_000_000))
	if err != nil {
		b.Fatal(err)
	}
	n := newFixedNode(b, state, store)
	busy, quiet := historyRepo(0), historyRepo(historyRepos-1)
	for _, request := range [][2]string{
		{"busy", "/api/v1/insights?repo=" + busy},
		{"busy-500", "/api/v1/insights?all_branches=true&builds=500&repo=" + busy},
		{"quiet", "/api/v1/insights?repo=" + quiet},
		{"page", "/repos/" + busy + "?tab=insights"},
	} {
		b.Run(request[0], func(b *testing.B) { n.measure(b, request[1], "critical") })
	}
}

// BenchmarkApprovalCount measures a small page with 10,000 builds in the state, of which some have a held deployment. If
// the viewer is not an approver, the count has to visit all of those.
func BenchmarkApprovalCount(b *testing.B) {
	for _, held := range []int{0, 100, 10_000} {
		for _, approver := range []string{"admin", "other"} {
			b.Run(fmt.Sprintf("held=%d/approver=%s", held, approver), func(b *testing.B) {
				want := `class="count"`
				if held == 0 || approver == "other" {
					want = "Approvals"
				}
				newFixedNode(b, stateWithHeldJobs(b, 10_000, held, approver), nil).measure(b, "/settings/tokens?", want)
			})
		}
	}
}

// BenchmarkApprovalList measures the page that lists 10,000 approvals.
func BenchmarkApprovalList(b *testing.B) {
	newFixedNode(b, stateWithHeldJobs(b, 10_000, 10_000, "admin"), nil).measure(b, "/approvals?", "10000 in total")
}

// stateWithHeldJobs returns a state whose latest builds each have a held deployment.
func stateWithHeldJobs(b *testing.B, builds, held int, approver string) *fsm.State {
	const repos = 500 // a ref keeps at most 20 held jobs
	sb, err := newStateBuilder(fsm.NewWithHistory(builds), builds)
	if err != nil {
		b.Fatal(err)
	}
	commit := func(i int) fsm.Commit {
		repo := historyRepo(i % repos)
		return fsm.Commit{
			Repo: repo, CloneURL: "file:///nonexistent/" + repo, SHA: digest("sha", i)[:40], Ref: "refs/heads/main",
			Event: fsm.EventPush,
		}
	}
	for i := range repos {
		c := commit(i)
		sb.apply(fsm.Command{AddRepo: &fsm.AddRepo{Name: c.Repo, CloneURL: c.CloneURL, By: "bench"}})
		sb.apply(fsm.Command{SetEnvironment: &fsm.SetEnvironment{Repo: c.Repo, Name: "production", Approvers: []string{approver}}})
	}
	for i := range builds - held {
		sb.build(i, commit(i))
	}
	deploy := sb.plan.Jobs[0]
	deploy.Environment = "production"
	sb.plan.Jobs = []pipeline.Job{deploy}
	for i := builds - held; i < builds; i++ {
		sb.apply(fsm.Command{AddBuild: &fsm.AddBuild{Key: digest("key", i)[:32], Commit: commit(i)}})
		sb.job(fsm.JobID{Build: fsm.BuildID(i + 1)}, nodeID(0), nodeID(1))
	}
	if got := len(slices.Collect(sb.state.Held())); sb.err != nil || got != held {
		b.Fatalf("%d held jobs, want %d: %v", got, held, sb.err)
	}
	return sb.state
}

// fixedNode is the leader of a cluster whose state never changes. It serves only reads.
type fixedNode struct {
	api.Cluster
	state   *fsm.State
	handler http.Handler
	token   string
}

func (n *fixedNode) State() *fsm.State                                { return n.state }
func (n *fixedNode) Watch() (*fsm.State, <-chan struct{})             { return n.state, nil }
func (n *fixedNode) Wait(context.Context, uint64) (*fsm.State, error) { return n.state, nil }
func (*fixedNode) Self() fsm.NodeID                                   { return "self" }
func (*fixedNode) Leader() (api.Leader, <-chan struct{})              { return api.Leader{ID: "self"}, nil }
func (*fixedNode) HasLog() bool                                       { return true }
func (*fixedNode) VerifyLeader(context.Context) error                 { return nil }

func newFixedNode(b *testing.B, state *fsm.State, store *history.Store) *fixedNode {
	auth, err := access.NewAuth(apitest.Secret, time.Now)
	if err != nil {
		b.Fatal(err)
	}
	n, unused, log := &fixedNode{state: state, token: auth.Token()}, &apitest.Node{}, slog.New(slog.DiscardHandler)
	config := api.Config{URL: "http://self", RateLimit: 1 << 30, Check: func(fsm.Commit) error { return nil }}
	server, err := api.New(config, api.Deps{
		State: n, Cluster: n, History: store, Auth: auth, Proposer: unused, Transport: unused, Explainer: unused,
		Logs: unused.Logs, Bundles: unused.Bundles, Blobs: struct{ api.Blobs }{}, Sealed: struct{ api.SealedLogs }{},
		Deliveries: struct{ api.Deliveries }{}, Sealer: struct{ api.Sealer }{},
		TestWebhook: func(context.Context, *fsm.NotificationTarget) fsm.DeliveryResult { return fsm.DeliveryResult{} },
	}, log)
	if err == nil {
		err = web.New(server, log)
	}
	if err != nil {
		b.Fatal(err)
	}
	n.handler = server.Handler()
	return n
}

// measure requests a path, which must have a query. No response comes from the API's cache.
func (n *fixedNode) measure(b *testing.B, path, want string) {
	for i := 0; b.Loop(); i++ {
		r, w := httptest.NewRequest(http.MethodGet, fmt.Sprintf("%s&request=%d", path, i), nil), httptest.NewRecorder()
		r.Header.Set("Authorization", "Bearer "+n.token)
		if n.handler.ServeHTTP(w, r); w.Code != http.StatusOK || !strings.Contains(w.Body.String(), want) {
			b.Fatalf("status %d, want 200 with %q: %.2000s", w.Code, want, w.Body)
		}
	}
}
