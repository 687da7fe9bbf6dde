package node_test

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/node"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/testing/testnode"
)

// TestLeaveWithPendingWebhooks makes a node leave while its inbox has delayed webhooks. They stay pending for a while,
// because the leader checks each delayed push at the forge, and the forge does not respond.
func TestLeaveWithPendingWebhooks(t *testing.T) {
	t.Parallel()
	needs.Time(t)
	const webhooks = 6
	forge := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		select {
		case <-r.Context().Done():
		case <-t.Context().Done():
		}
	}))
	t.Cleanup(forge.Close)
	c := testnode.Start(t, 2, func(cfg *node.Config) {
		cfg.Intake.Webhooks.Secret = webhookSecret
		cfg.Intake.Webhooks.GitHubHosts = []string{strings.TrimPrefix(forge.URL, "http://")}
	})
	n := c.Nodes[1]
	_, err := c.Client(t).Drain(testnode.Context(t), n.Config.Name) // otherwise its jobs would delay the leave
	must(t, err)
	n.Stop(t)
	stored, err := inbox.Open(filepath.Join(n.Config.DataDir, "inbox.db"), inbox.Bounds{}, slog.New(slog.DiscardHandler))
	must(t, err)
	for i := 1; i <= webhooks; i++ {
		must(t, stored.Keep(&inbox.Delivery{
			At: time.Now().Add(-time.Minute), Path: "/hooks/github", Event: "push", ForgeID: fmt.Sprint(i),
			Type: "application/json", Repo: "acme/api",
		}, fmt.Appendf(nil, `{"ref": "refs/heads/main", "after": "%040[1]d", "head_commit": {"id": "%040[1]d"},
			"repository": {"full_name": "acme/api", "clone_url": "%[2]s/acme/api.git"}}`, i, forge.URL)))
	}
	must(t, stored.Close())

	n.Start(t)
	_, err = n.Client(t).Leave(testnode.Context(t))
	must(t, err)
	n.Stop(t)
	if ids := buildIDs(t, c.Client(t)); len(ids) != webhooks {
		t.Errorf("%d webhooks created the builds %v", webhooks, ids)
	}
}
