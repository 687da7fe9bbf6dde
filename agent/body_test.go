package agent

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
)

// paddedPush returns a push webhook's body of exactly size bytes.
func paddedPush(t *testing.T, size int) string {
	body := testdata(t, "push_branch")
	return body + strings.Repeat(" ", size-len(body))
}

func TestLargestBodyIsStoredAndReplayed(t *testing.T) {
	raftLog := newFakeLog()
	h, stored := hooksWithInbox(t, raftLog)
	w := httptest.NewRecorder()
	h.ServeHTTP(w, githubRequest("push", paddedPush(t, 25<<20), acmeSecret))
	if w.Code != http.StatusAccepted {
		t.Fatalf("response %d %s", w.Code, w.Body)
	}
	id := w.Header().Get(HeaderDelivery)
	if d, err := h.Replay(t.Context(), id, "again"); err != nil || raftLog.builds() != 2 {
		t.Errorf("replay: %+v, %v; %d builds", d, err, raftLog.builds())
	}
	if _, body, err := stored.Find(id); err != nil || len(body) != 25<<20 {
		t.Errorf("stored %d bytes: %v", len(body), err)
	}
}

func TestUnverifiedBodiesShareABudget(t *testing.T) {
	const limit = 4 * unchargedBodyBytes
	h, err := NewHooks(Config{Secret: acmeSecret, MaxBody: limit}, &recordingQueue{}, Record{}, discardLog())
	if err != nil {
		t.Fatal(err)
	}
	expect := func(size, want int) {
		t.Helper()
		w, r := httptest.NewRecorder(), githubRequest("push", paddedPush(t, size), acmeSecret)
		r.ContentLength = -1
		h.ServeHTTP(w, r)
		if w.Code != want {
			t.Errorf("%d bytes: response %d %s, want %d", size, w.Code, w.Body, want)
		}
	}
	expect(limit+1, http.StatusRequestEntityTooLarge)

	var requests sync.WaitGroup
	var stalled []*io.PipeWriter
	for range budgetBodies * limit / (limit - unchargedBodyBytes) {
		body, sender := io.Pipe()
		r := githubRequest("push", "", otherSecret)
		r.Body, r.ContentLength = body, -1
		requests.Go(func() {
			defer func() { _ = body.Close() }()
			h.ServeHTTP(httptest.NewRecorder(), r)
		})
		if _, err := sender.Write(make([]byte, limit-1)); err != nil {
			t.Errorf("a request within the budget was rejected: %v", err)
		}
		stalled = append(stalled, sender)
	}
	expect(limit, http.StatusServiceUnavailable)
	expect(unchargedBodyBytes-1, http.StatusAccepted)

	for _, sender := range stalled {
		_ = sender.Close()
	}
	requests.Wait()
	expect(limit, http.StatusAccepted)
	if !h.budget.TryAcquire(budgetBodies * limit) {
		t.Error("a finished request still holds a part of the budget")
	}
}
