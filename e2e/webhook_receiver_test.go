package e2e

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/testcluster"
	"github.com/codepr/narwhal/notice"
)

// webhookReceiver receives outgoing webhooks, and rejects those without a valid signature.
type webhookReceiver struct {
	t  *testing.T
	mu sync.Mutex
	// secret is set once narwhal has generated it.
	secret   string
	messages []notice.Message
}

func (r *webhookReceiver) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.mu.Lock()
	defer r.mu.Unlock()
	body, err := io.ReadAll(req.Body)
	id, timestamp := req.Header.Get(notice.HeaderID), req.Header.Get(notice.HeaderTimestamp)
	if err != nil || req.Header.Get(notice.HeaderSignature) != notice.Sign(r.secret, id, timestamp, body) {
		w.WriteHeader(http.StatusForbidden)
		return
	}
	var m notice.Message
	if err := json.Unmarshal(body, &m); err != nil {
		r.t.Error(err)
	}
	r.messages = append(r.messages, m)
}

// subscribe registers the receiver for the results of a repository's builds, and sends it a test message.
func (r *webhookReceiver) subscribe(t *testing.T, n *testcluster.Node, url, repo string) {
	t.Helper()
	if out, err := runNarwhal(t, n, "", "webhook", "set", "ear", url, "--repo", repo, "--on", "passed,failed"); err != nil {
		t.Fatal(err)
	} else {
		r.mu.Lock()
		r.secret = strings.TrimSpace(out)
		r.mu.Unlock()
	}
	if out, err := runNarwhal(t, n, "", "webhook", "test", "ear"); err != nil || !strings.Contains(out, "delivered") {
		t.Errorf("webhook test printed %s, %v", out, err)
	}
}

// wantResults waits until no message is pending, and compares the build results that were received with want.
func (r *webhookReceiver) wantResults(t *testing.T, tc *testcluster.Cluster, want map[fsm.BuildID]fsm.Status) {
	t.Helper()
	await(t, "the webhook to receive all messages", func(ctx context.Context) (bool, error) {
		all, err := anyNode(t, tc).Webhooks(ctx)
		if err != nil || len(all) != 1 {
			return false, errors.Join(err, fmt.Errorf("webhooks = %+v", all))
		}
		return all[0].Waiting == 0, fmt.Errorf("webhook = %+v, last delivery = %+v", all[0], all[0].Last)
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	got := make(map[fsm.BuildID]fsm.Status)
	for _, m := range r.messages {
		if m.Build != nil {
			got[m.Build.ID] = m.Build.Status
		}
	}
	if !slices.ContainsFunc(r.messages, func(m notice.Message) bool { return m.Type == "test" }) ||
		fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("received the results %v, want %v", got, want)
	}
}
