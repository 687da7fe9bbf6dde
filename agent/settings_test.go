package agent

import (
	"bytes"
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/inbox"
)

const ownSecret = "the repository's secret"

func TestOverriddenSecrets(t *testing.T) {
	const flagSecret, clusterSecret = "the flag's secret", "the cluster's secret"
	patterns := map[string]string{"acme/*": acmeSecret}
	for _, c := range []struct {
		patterns  map[string]string
		overrides Overrides
		want      string
	}{
		{nil, Overrides{}, flagSecret},
		{nil, Overrides{Secret: clusterSecret}, clusterSecret},
		{patterns, Overrides{Secret: clusterSecret}, acmeSecret},
		{patterns, Overrides{Secret: clusterSecret, RepoSecret: ownSecret}, ownSecret},
	} {
		config := Config{Secret: flagSecret, Secrets: c.patterns}
		config.Overrides = func(context.Context, string) (Overrides, error) { return c.overrides, nil }
		for _, secret := range []string{flagSecret, clusterSecret, acmeSecret, ownSecret} {
			status, _, _ := post(t, config, &recordingQueue{}, githubRequest("push", testdata(t, "push_branch"), secret))
			if (status == http.StatusAccepted) != (secret == c.want) {
				t.Errorf("%+v: status %d with %q", c, status, secret)
			}
		}
	}
}

func TestOverriddenHostsAndProtocols(t *testing.T) {
	for _, o := range []Overrides{{GitHubHosts: []string{"git.example.com"}}, {Protocols: []string{"ssh"}}} {
		config := testConfig()
		config.Overrides = func(context.Context, string) (Overrides, error) { return o, nil }
		status, body, _ := post(t, config, &recordingQueue{}, githubRequest("push", testdata(t, "push_branch"), acmeSecret))
		if status != http.StatusUnprocessableEntity {
			t.Errorf("%+v: status %d: %s", o, status, body)
		}
	}
}

func TestWebhooksAreHeldWithoutSettings(t *testing.T) {
	overrides, failure := Overrides{}, ErrNoSettings
	config, queue, box := testConfig(), &recordingQueue{}, openInbox(t)
	config.Overrides = func(context.Context, string) (Overrides, error) { return overrides, failure }
	h, err := NewHooks(config, queue, Record{Inbox: box}, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	send := func(r *http.Request) string {
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, r); w.Code != http.StatusServiceUnavailable {
			t.Fatalf("status %d: %s", w.Code, w.Body)
		}
		return w.Header().Get(HeaderDelivery)
	}
	gitlab := httptest.NewRequest(http.MethodPost, "/hooks/gitlab", strings.NewReader(testdata(t, "gitlab_push")))
	gitlab.Header = http.Header{"Content-Type": {"application/json"}, "X-Gitlab-Event": {"Push Hook"}, "X-Gitlab-Token": {ownSecret}}
	want := map[string]inbox.Status{send(gitlab): inbox.Accepted}
	want[send(githubRequest("push", testdata(t, "push_branch"), acmeSecret))] = inbox.Refused // the flag's secret is replaced
	if held, _, err := box.NextHeld(""); err != nil || bytes.Contains(held.Proof, []byte(ownSecret)) {
		t.Errorf("stored proof %s, error %v", held.Proof, err)
	}

	overrides, failure = Overrides{Stale: true}, nil // a voter that has missed the new secret
	want[send(githubRequest("push", testdata(t, "push_branch"), ownSecret))] = inbox.Accepted
	if remaining, err := h.retryPending(t.Context()); !remaining || err != nil || len(queue.commits) > 0 {
		t.Fatalf("with stale settings: remaining %t, error %v, commits %v", remaining, err, queue.commits)
	}

	overrides = Overrides{RepoSecret: ownSecret}
	if remaining, err := h.retryPending(t.Context()); remaining || err != nil || len(queue.commits) != 2 {
		t.Errorf("with current settings: remaining %t, error %v, commits %v", remaining, err, queue.commits)
	}
	for id, status := range want {
		if d, _, err := box.Find(id); err != nil || d.Status != status || d.Verified != (status == inbox.Accepted) {
			t.Errorf("delivery %+v, error %v, want %s", d, err, status)
		}
	}
}
