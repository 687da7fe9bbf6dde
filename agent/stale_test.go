package agent

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/inbox"
)

// TestStaleSettingsAcceptNoSignature sends a webhook to a node whose settings no leader has confirmed. The secret may
// have been replaced in the meantime.
func TestStaleSettingsAcceptNoSignature(t *testing.T) {
	for name, c := range map[string]struct {
		outage  time.Duration
		current string // the secret after the outage
		status  int
		outcome inbox.Status
	}{
		"partition, replaced secret": {time.Hour, "the new secret", http.StatusServiceUnavailable, inbox.Refused},
		"partition, same secret":     {time.Hour, ownSecret, http.StatusServiceUnavailable, inbox.Accepted},
		"election, replaced secret":  {2 * time.Second, "the new secret", http.StatusForbidden, inbox.Refused},
		"election, same secret":      {2 * time.Second, ownSecret, http.StatusAccepted, inbox.Accepted},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var confirmed atomic.Bool
				time.AfterFunc(c.outage, func() { confirmed.Store(true) })
				config, queue, box := testConfig(), &recordingQueue{}, openInbox(t)
				config.Overrides = func(context.Context, string) (Overrides, error) {
					if confirmed.Load() {
						return Overrides{RepoSecret: c.current}, nil
					}
					return Overrides{RepoSecret: ownSecret, Stale: true}, nil
				}
				h, err := NewHooks(config, queue, Record{Inbox: box}, discardLog())
				if err != nil {
					t.Fatal(err)
				}
				go func() { _ = h.Run(t.Context()) }()
				w := httptest.NewRecorder()
				if h.ServeHTTP(w, githubRequest("push", testdata(t, "push_branch"), ownSecret)); w.Code != c.status {
					t.Errorf("status %d, want %d: %s", w.Code, c.status, w.Body)
				}
				time.Sleep(c.outage + 2*maxRetryDelay)
				synctest.Wait()
				d, _, err := box.Find(w.Header().Get(HeaderDelivery))
				if err != nil || d.Status != c.outcome || (len(queue.commits) == 1) != (c.outcome == inbox.Accepted) {
					t.Errorf("delivery %+v, error %v, %d commits; want %s", d, err, len(queue.commits), c.outcome)
				}
			})
		})
	}
}

func TestAcceptsWithoutLeader(t *testing.T) {
	for name, c := range map[string]struct {
		queue     Queue
		overrides Overrides
		token     string
		want      bool
	}{
		"API token":                   {LeaderQueue{}, Overrides{RepoSecret: ownSecret}, "deploy", true},
		"flag's secret":               {LeaderQueue{}, Overrides{}, "", false},
		"broker, flag's secret":       {FallbackQueue{}, Overrides{}, "", true},
		"broker, cluster's secret":    {FallbackQueue{}, Overrides{Secret: ownSecret}, "", false},
		"broker, repository's secret": {FallbackQueue{}, Overrides{RepoSecret: ownSecret}, "", false},
	} {
		flags := Config{Secret: acmeSecret}
		h := &Hooks{flags: flags, config: flags.with(c.overrides), queue: c.queue}
		if got := h.acceptsWithoutLeader(&inbox.Delivery{Repo: "acme/api", By: c.token}); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
