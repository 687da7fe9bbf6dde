package client_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

// After a write that went to the leader, WaitForIndex waits on the client's own node. After only reads, it sends
// nothing.
func TestWaitForIndex(t *testing.T) {
	leader := fakeNode(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(api.HeaderIndex, "42")
		fmt.Fprint(w, `{"id":7}`)
	})
	var reads []string
	follower := fakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet {
			reads = append(reads, r.URL.Path+"?"+r.URL.RawQuery)
			fmt.Fprint(w, `{"id":7}`)
			return
		}
		w.Header().Set(api.HeaderLeader, strings.TrimPrefix(leader, "http://"))
		w.Header().Set("Location", leader+r.URL.Path)
		w.WriteHeader(http.StatusTemporaryRedirect)
	})
	c := newClient(t, follower)
	if _, err := c.Build(t.Context(), 7); err != nil {
		t.Fatal(err)
	}
	reads = nil
	c.WaitForIndex(t.Context())
	if reads != nil {
		t.Errorf("requests after a read: %v, want none", reads)
	}
	if _, err := c.CancelBuild(t.Context(), fsm.BuildID(7)); err != nil {
		t.Fatal(err)
	}
	c.WaitForIndex(t.Context())
	if len(reads) != 1 || reads[0] != "/api/v1/builds?index=42&limit=1" {
		t.Errorf("requests after a write: %v, want one with index 42", reads)
	}
	// A failed request must not block the caller, because the write has already succeeded.
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	c.WaitForIndex(canceled)
}

// A read that follows an event must wait for the event's index.
func TestReadAfterEvent(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(api.HeaderIndex, "3")
		if r.URL.Path == "/api/v1/builds/1/events" {
			w.Header().Set("Content-Type", "text/event-stream")
			_, _ = w.Write([]byte("id: 9\nevent: end\ndata: {}\n\n"))
			return
		}
		if got := r.URL.Query().Get("index"); r.URL.Path == "/api/v1/builds/1" && got != "9" {
			t.Errorf("the read waits for index %q, want 9", got)
		}
		_, _ = w.Write([]byte("{}"))
	}))
	defer node.Close()
	c, err := client.New(client.Config{Addrs: []string{node.URL}, Token: "t"})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.FollowBuild(t.Context(), 1, func(api.Build) error { return nil }); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Build(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
}
