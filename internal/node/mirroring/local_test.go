package mirroring

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/codepr/narwhal/checkout"
	"github.com/codepr/narwhal/fsm"
)

func TestCloneRespectsTheDiskLimit(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	mirrors, err := checkout.Open(checkout.Config{Dir: t.TempDir(), Protocols: []string{"http"}}, log)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = mirrors.Close() }()
	var full atomic.Bool
	var requests atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		full.Store(true)
		<-r.Context().Done()
	}))
	defer server.Close()
	s := New(Deps{
		Mirrors: mirrors, DiskFull: func(context.Context) bool { return full.Load() },
		WithAccess: func(ctx context.Context, _ fsm.Commit, _ *fsm.CloneAccess) (context.Context, error) {
			return ctx, nil
		},
	}, log)
	r := request{Repo: "acme/api", CloneURL: server.URL + "/api.git", Commits: []string{strings.Repeat("a", 40)}}
	for _, disk := range []string{"fills during the clone", "is already full"} {
		if err := s.clone(t.Context(), r); !errors.Is(err, errDiskFull) || requests.Load() != 1 {
			t.Errorf("the disk %s: got %v after %d requests in total", disk, err, requests.Load())
		}
	}
	if _, err := s.serveStart(t.Context(), r); err == nil {
		t.Error("a node with a full disk accepted the mirror, so the leader would try no other")
	}
}
