package agent

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/inbox"
)

func openInbox(t *testing.T) *inbox.Inbox {
	t.Helper()
	store, err := inbox.Open(filepath.Join(t.TempDir(), "inbox.db"), inbox.Bounds{}, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := store.Close(); err != nil {
			t.Error(err)
		}
	})
	return store
}

// leaderQueueFor returns a LeaderQueue whose leader writes to raftLog.
func leaderQueueFor(raftLog *fakeLog) LeaderQueue {
	handler := &LeaderHandler{Proposer: raftLog, Overtaken: raftLog.superseded, State: raftLog.current, Log: discardLog(), Made: func(key string) (fsm.BuildID, bool) {
		if b, ok := raftLog.current().BuildByKey(key); ok {
			return b.ID, true
		}
		return 0, false
	}}
	return LeaderQueue{Client: clientFunc(func(ctx context.Context, request LeaderRequest) (reply LeaderResponse, err error) {
		body, err := json.Marshal(request)
		if err != nil {
			return reply, err
		}
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/", bytes.NewReader(body)))
		if w.Code != http.StatusOK {
			return reply, fmt.Errorf("status %d", w.Code)
		}
		err = json.Unmarshal(w.Body.Bytes(), &reply)
		return reply, err
	})}
}

type clientFunc func(context.Context, LeaderRequest) (LeaderResponse, error)

func (f clientFunc) SubmitCommit(ctx context.Context, request LeaderRequest) (LeaderResponse, error) {
	return f(ctx, request)
}

// hooksWithInbox returns Hooks that store deliveries in an inbox and send commits to a leader that writes to
// raftLog.
func hooksWithInbox(t *testing.T, raftLog *fakeLog) (*Hooks, *inbox.Inbox) {
	t.Helper()
	store, q := openInbox(t), leaderQueueFor(raftLog)
	h, err := NewHooks(testConfig(), q, Record{Inbox: store, Again: q.Again}, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	return h, store
}

func serveRequest(h *Hooks, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

func TestDeliveriesAreStoredWithOutcome(t *testing.T) {
	raftLog := newFakeLog()
	h, store := hooksWithInbox(t, raftLog)
	push := testdata(t, "push_branch")
	hostile := strings.ReplaceAll(push, "https://github.com/acme/api.git", "https://evil.example/acme/api.git")
	forged := githubRequest("push", push, "a guess at it")
	forged.Header.Set("Authorization", "Bearer token")
	unsigned := httptest.NewRequest(http.MethodPost, "/hooks/github", strings.NewReader(push))
	for _, tt := range []struct {
		name   string
		r      *http.Request
		code   int
		status inbox.Status
		reason string
		build  fsm.BuildID
	}{
		{"a push", githubRequest("push", push, acmeSecret), 202, inbox.Accepted, "", 1},
		{"a redelivery", githubRequest("push", push, acmeSecret), 202, inbox.Known, "", 1},
		{"a ping", githubRequest("ping", testdata(t, "ping"), acmeSecret), 200, inbox.Ignored, "works", 0},
		{"a deletion", githubRequest("push", testdata(t, "push_branch_deleted"), acmeSecret), 202, inbox.Accepted, "deleted branch old", 0},
		{"another host", githubRequest("push", hostile, acmeSecret), 422, inbox.Refused, "only the hosts", 0},
		{"a bad signature", forged, 403, inbox.Refused, "does not match", 0},
		{"none", unsigned, 401, inbox.Refused, "not signed", 0},
	} {
		w := serveRequest(h, tt.r)
		all, err := store.List(inbox.Filter{Limit: 1})
		if err != nil || len(all) != 1 {
			t.Fatal(all, err)
		}
		d, body, err := store.Find(all[0].ID)
		if err != nil || w.Code != tt.code || d.Status != tt.status || !strings.Contains(d.Reason, tt.reason) || d.Build != tt.build {
			t.Errorf("%s: status %d, stored %+v, %v", tt.name, w.Code, d, err)
		}
		trusted := tt.code != 401 && tt.code != 403
		if d.Verified != trusted || (len(body) > 0) != trusted || trusted != (w.Header().Get(HeaderDelivery) == d.ID) {
			t.Errorf("%s: verified %v, body of %d bytes, delivery header %q", tt.name, d.Verified, len(body),
				w.Header().Get(HeaderDelivery))
		}
		encoded, err := json.Marshal(d)
		if err != nil || strings.Contains(string(encoded), "Bearer") || strings.Contains(string(encoded), "sha256=") {
			t.Errorf("%s: a credential was stored: %s, %v", tt.name, encoded, err)
		}
	}
}

// TestInboxWriteFailure checks that webhooks are still enqueued, and get the right response, if the inbox can't be
// written.
func TestInboxWriteFailure(t *testing.T) {
	raftLog := newFakeLog()
	h, store := hooksWithInbox(t, raftLog)
	if err := store.Close(); err != nil { // makes every write fail
		t.Fatal(err)
	}
	push := githubRequest("push", testdata(t, "push_branch"), acmeSecret)
	if w := serveRequest(h, push); w.Code != http.StatusAccepted || w.Header().Get(HeaderDelivery) != "" ||
		raftLog.current().BuildCount() != 1 {
		t.Errorf("response %d %s, %d builds", w.Code, w.Body, raftLog.current().BuildCount())
	}
	raftLog.setFault(func(fsm.Command) error { return ErrNotLeader })
	push = githubRequest("push", testdata(t, "push_branch"), acmeSecret)
	if w := serveRequest(h, push); w.Code != http.StatusServiceUnavailable {
		t.Errorf("no inbox and no leader: status %d", w.Code)
	}
}

// TestPendingDeliveriesAreRetried checks that deliveries left pending by a missing leader or a crash are each
// enqueued exactly once later.
func TestPendingDeliveriesAreRetried(t *testing.T) {
	raftLog := newFakeLog()
	h, store := hooksWithInbox(t, raftLog)
	noLeader := func(fsm.Command) error { return fmt.Errorf("%w: elect", ErrNotLeader) }
	raftLog.setFault(noLeader)
	push := testdata(t, "push_branch")
	if w := serveRequest(h, githubRequest("push", push, acmeSecret)); w.Code != http.StatusServiceUnavailable ||
		w.Header().Get("Retry-After") == "" || strings.Contains(w.Body.String(), "elect") {
		t.Fatalf("response %d %s", w.Code, w.Body)
	}
	interrupted := inbox.Delivery{Path: "/hooks/github", Event: "push", Type: "application/json", Repo: "acme/api"}
	if err := store.Keep(&interrupted, []byte(strings.ReplaceAll(push, "refs/heads/main", "refs/heads/dev"))); err != nil {
		t.Fatal(err)
	}
	if err := store.Settle(interrupted.ID, inbox.Outcome{Status: inbox.Waiting}); err != nil { // release the claim, as a restart does
		t.Fatal(err)
	}
	remaining, err := h.retryPending(t.Context())
	if all, _ := store.List(inbox.Filter{Status: inbox.Waiting}); !remaining || err != nil || len(all) != 2 ||
		!strings.Contains(all[0].Reason, "503") {
		t.Fatalf("without a leader: %v, %v, %+v", remaining, err, all)
	}
	raftLog.setFault(nil)
	stop := runInBackground(t, h.Run)
	raftLog.mustWaitFor(t, "both are built", func(s *fsm.State) bool { return s.BuildCount() == 2 })
	stop()
	all, err := store.List(inbox.Filter{Status: inbox.Accepted})
	if err != nil || len(all) != 2 || raftLog.builds() != 2 {
		t.Errorf("%d builds, accepted: %+v, %v", raftLog.builds(), all, err)
	}
	if remaining, err := h.retryPending(t.Context()); remaining || err != nil || raftLog.builds() != 2 {
		t.Errorf("second pass: %v, %v, %d builds", remaining, err, raftLog.builds())
	}
}

func TestReplay(t *testing.T) {
	raftLog := newFakeLog()
	h, store := hooksWithInbox(t, raftLog)
	w := serveRequest(h, githubRequest("push", testdata(t, "push_branch"), acmeSecret))
	id := w.Header().Get(HeaderDelivery)
	d, err := h.Replay(t.Context(), id, "")
	if err != nil || d.Status != inbox.Known || d.Build != 1 {
		t.Errorf("replayed: %+v, %v", d, err)
	}
	for range 2 { // as if the first response was lost
		if d, err = h.Replay(t.Context(), id, "word"); err != nil || d.Build != 2 {
			t.Errorf("forced replay: %+v, %v", d, err)
		}
	}
	forced, _ := raftLog.current().Build(2)
	if raftLog.builds() != 2 || forced.RetryOf != 1 || forced.Commit.Author != "otter" {
		t.Errorf("%d builds; the second is %+v", raftLog.builds(), forced)
	}
	if first, _ := raftLog.current().Build(1); !first.Commit.ReceivedAt.Equal(d.At) || !forced.Commit.ReceivedAt.IsZero() {
		t.Errorf("delivery received at %s; ReceivedAt is %s for the first build and %s (want zero) for the forced one",
			d.At, first.Commit.ReceivedAt, forced.Commit.ReceivedAt)
	}
	if stored, _, err := store.Find(id); err != nil || stored.Replays != 3 {
		t.Errorf("stored %+v, %v", stored, err)
	}
	raftLog.setFault(func(fsm.Command) error { return ErrNotLeader })
	if d, err = h.Replay(t.Context(), id, ""); err != nil || d.Status != inbox.Waiting {
		t.Errorf("without a leader: %+v, %v", d, err)
	}
	if stored, _, err := store.Find(id); err != nil || stored.Status != inbox.Accepted || stored.Replays != 4 {
		t.Errorf("after a failed replay: stored %+v, %v", stored, err)
	}
	if _, err := h.Replay(t.Context(), "0123456789ABCDEF", ""); !errors.Is(err, inbox.ErrNotFound) {
		t.Errorf("unknown delivery: %v", err)
	}
	serveRequest(h, githubRequest("push", testdata(t, "push_branch"), otherSecret))
	all, err := store.List(inbox.Filter{Status: inbox.Refused})
	if err != nil || len(all) != 1 {
		t.Fatal(all, err)
	}
	if _, err := h.Replay(t.Context(), all[0].ID, "word"); !errors.Is(err, inbox.ErrUnverified) || raftLog.builds() != 2 {
		t.Errorf("unverified delivery: %v, %d builds", err, raftLog.builds())
	}
}

// TestLeaderValidatesRequests sends the leader requests that the webhook handler would have rejected.
func TestLeaderValidatesRequests(t *testing.T) {
	raftLog := newFakeLog()
	q := leaderQueueFor(raftLog)
	c := testCommit(1)
	c.CloneURL = "ext::sh -c id"
	if _, err := q.Publish(t.Context(), c, ""); !errors.Is(err, ErrBadCommit) || raftLog.builds() != 0 {
		t.Errorf("%v, %d builds", err, raftLog.builds())
	}
	if err := q.Forget(t.Context(), Deletion{Repo: "acme/api", Branch: "a..b"}, ""); !errors.Is(err, ErrBadCommit) {
		t.Error(err)
	}
}

// The ref may have moved since the delivery, so its commit must not be treated as the head.
func TestForcedReplayWithoutABuildIsUnverified(t *testing.T) {
	raftLog := newFakeLog()
	receipt, err := leaderQueueFor(raftLog).Again(t.Context(), testCommit(1), "forced")
	if err != nil {
		t.Fatal(err)
	}
	if b, _ := raftLog.current().Build(receipt.Build); !b.Commit.Unverified {
		t.Errorf("the commit is trusted as the head: %+v", b.Commit)
	}
}
