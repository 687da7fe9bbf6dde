package agent

import (
	"context"
	"net/http"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
)

func TestFirstRequestNamesItsRepository(t *testing.T) {
	const globalSecret = "the secret for all"
	scoped, global := testConfig(), Config{Secret: globalSecret, GiteaHosts: []string{"git.lan/gitea"}}
	scoped.GiteaHosts = global.GiteaHosts
	for _, test := range []struct {
		config           Config
		secret, cloneURL string
		want             int
	}{
		{scoped, acmeSecret, acmeURL, 202},
		{scoped, acmeSecret, "https://git.lan/gitea/acme/api.git", 202},
		{scoped, acmeSecret, "https://git.example.com/other/private.git", 422},
		{scoped, acmeSecret, "https://git.example.com/other/acme/api.git", 422},
		{scoped, "", "https://git.example.com/api.git", 202},
		{global, globalSecret, "https://git.example.com/api.git", 202},
		{global, globalSecret, "https://github.com/other/private.git", 422},
		{global, globalSecret, "ssh://git@github.com:22/other/private.git", 422},
	} {
		// A recordingQueue has no cluster state, like a standalone agent.
		for _, q := range []Queue{leaderQueueFor(newFakeLog()), &recordingQueue{}} {
			status, body, _ := post(t, test.config, q, commitRequest(test.cloneURL, `"ref":"main"`, test.secret))
			if status != test.want {
				t.Errorf("%s with secret %q via %T: %d %s", test.cloneURL, test.secret, q, status, body)
			}
		}
	}
}

// configWithTokenName is testConfig with an API token named dana.
func configWithTokenName() Config {
	config := testConfig()
	config.Identify = func(r *http.Request) (string, bool) { return "dana", config.Authorize(r) }
	return config
}

// testRequests sends POST /commit requests through q, which must write to raftLog.
func testRequests(t *testing.T, q Queue, raftLog *fakeLog) {
	h, err := NewHooks(configWithTokenName(), q, Record{Inbox: openInbox(t), Again: leaderQueueFor(raftLog).Again}, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	const first = "https://git.example.com/api.git"
	if w := serveRequest(h, commitRequest(first, `"ref":"main","before":"`+beforeSHA+`"`, "")); w.Code != http.StatusAccepted {
		t.Fatalf("first request: %d %s", w.Code, w.Body)
	}
	raftLog.mustWaitFor(t, "the build exists", func(s *fsm.State) bool { return s.BuildCount() == 1 })
	if b, _ := raftLog.current().Build(1); b.By != "dana" || !b.Commit.Unverified || b.Commit.Previous != beforeSHA {
		t.Errorf("build %+v", b)
	}
	for _, secret := range []string{"", acmeSecret} {
		w := serveRequest(h, commitRequest("https://elsewhere.example/acme/api.git", `"ref":"other"`, secret))
		if w.Code != http.StatusUnprocessableEntity {
			t.Errorf("another host with secret %q: %d %s", secret, w.Code, w.Body)
		}
		if d, err := h.Replay(t.Context(), w.Header().Get(HeaderDelivery), "force"); err != nil || d.Status != inbox.Refused {
			t.Errorf("forced replay: %+v, %v", d, err)
		}
	}
	if w := serveRequest(h, commitRequest(first, `"ref":"signed"`, acmeSecret)); w.Code != http.StatusAccepted {
		t.Errorf("the known URL, signed: %d %s", w.Code, w.Body)
	}
	raftLog.mustWaitFor(t, "the second build exists", func(s *fsm.State) bool { return s.BuildCount() == 2 })
	if b, _ := raftLog.current().Build(2); b.By != "" || b.Commit.Branch() != "signed" {
		t.Errorf("build %+v", b)
	}
}

func TestRequestsAtTheLeader(t *testing.T) {
	raftLog := newFakeLog()
	testRequests(t, leaderQueueFor(raftLog), raftLog)
}

func TestWaitingRequestKeepsItsToken(t *testing.T) {
	raftLog := newFakeLog()
	h, err := NewHooks(configWithTokenName(), leaderQueueFor(raftLog), Record{Inbox: openInbox(t)}, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	raftLog.setFault(func(fsm.Command) error { return context.DeadlineExceeded })
	if w := serveRequest(h, commitRequest(acmeURL, `"ref":"main"`, "")); w.Code != http.StatusServiceUnavailable {
		t.Fatalf("without a quorum: %d %s", w.Code, w.Body)
	}
	raftLog.setFault(nil)
	runInBackground(t, h.Run)
	raftLog.mustWaitFor(t, "the build exists", func(s *fsm.State) bool { return s.BuildCount() == 1 })
	if b, _ := raftLog.current().Build(1); b.By != "dana" || !b.Commit.Unverified {
		t.Errorf("build %+v", b)
	}
}
