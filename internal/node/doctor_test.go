package node_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/node/autoscale"
	"github.com/codepr/narwhal/internal/testing/forgetest"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
	"github.com/codepr/narwhal/pipeline"
)

// TestStatusAndHealthChecks has a second node with other flags and an unreachable broker, and a forge that rejects
// its token.
func TestStatusAndHealthChecks(t *testing.T) {
	needs.Time(t)
	closed, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	must(t, closed.Close())
	c := testnode.Start(t, 2, func(cfg *node.Config) {
		cfg.Intake.Webhooks.Secret = "hunter2 of " + cfg.Name
		if cfg.Name == "n2" {
			cfg.Liveness.LostAfter, cfg.Worker.DefaultImage = time.Minute, "<b>alpine"
			cfg.Pools = []autoscale.Pool{{Create: "TOKEN=hunter2 create", PoolSpec: fsm.PoolSpec{
				Name: "ci", Executor: "docker", Size: pipeline.Resources{CPU: 1000, Memory: 1 << 30}, External: true,
			}}}
			cfg.Intake.AMQP = "amqp://me:hunter2@" + closed.Addr().String()
		}
	})
	first := c.Nodes[0].Client(t)
	var status api.Status
	testnode.Await(t, "the broker to be reported", func(ctx context.Context) (bool, error) {
		status, err = first.Status(ctx)
		return len(status.Uncompared) == 0 && len(status.Brokers) == 1 && status.Brokers[0].State == api.BrokerUnreachable, err
	})
	var differing []string
	for _, diff := range status.Flags {
		differing = append(differing, diff.Flag)
	}
	if want := []string{"--amqp", "--default-image", "--lost-after", "--pools-file", "--webhook-secret"}; !slices.Equal(differing, want) {
		t.Errorf("differing flags = %q, want %q", differing, want)
	}

	fake := &forgetest.Forge{Kind: "gitea", Token: "hunter2-right"}
	server := httptest.NewServer(fake)
	defer server.Close()
	for token, want := range map[string]api.CheckResult{"hunter2-wrong": api.CheckFailure, fake.Token: api.CheckOK} {
		forge := api.NewForge{Kind: "gitea", URL: server.URL + fake.Path(), Token: token}
		must(t, first.SetForge(testnode.Context(t), "git.example.com", forge))
		checks, err := c.Nodes[1].Client(t).HealthChecks(testnode.Context(t))
		must(t, err)
		for _, w := range []api.Finding{
			{Check: "forge", Result: want}, {Check: "broker", Result: api.CheckFailure}, {Check: "clock", Result: api.CheckOK},
			{Check: "git", Node: "n1", Result: api.CheckOK}, {Check: "ports", Node: "n2", Result: api.CheckOK},
		} {
			if !slices.ContainsFunc(checks.Findings, func(f api.Finding) bool {
				return f.Check == w.Check && f.Node == w.Node && f.Result == w.Result
			}) {
				t.Errorf("no finding like %+v in %+v", w, checks.Findings)
			}
		}
		if text := fmt.Sprint(status, checks); strings.Contains(text, "hunter2") {
			t.Errorf("a secret is shown: %s", text)
		}
	}

	for path, want := range map[string]string{"/nodes": `href="/doctor"`, "/doctor": "is unreachable from n2"} {
		page := getPage(t, c.Nodes[0], path)
		if !strings.Contains(page, want) || !strings.Contains(page, "ubuntu on n1; &lt;b&gt;alpine on n2") {
			t.Errorf("%s lacks %q or the escaped flag:\n%s", path, want, page)
		}
	}
}

func getPage(t *testing.T, n *testnode.Node, path string) string {
	t.Helper()
	req, err := http.NewRequestWithContext(testnode.Context(t), http.MethodGet, n.API+path, nil)
	must(t, err)
	req.Header.Set("Authorization", "Bearer "+n.Token)
	resp, err := http.DefaultClient.Do(req)
	must(t, err)
	defer func() { _ = resp.Body.Close() }()
	page, err := io.ReadAll(resp.Body)
	must(t, err)
	return string(page)
}
