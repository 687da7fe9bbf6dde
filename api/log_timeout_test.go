package api_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
)

// hungHolders reads sealed logs from nodes that never respond.
type hungHolders struct{ api.SealedLogs }

func (hungHolders) Read(ctx context.Context, _ fsm.Blob, _ int64) (*joblog.Reader, error) {
	<-ctx.Done()
	return nil, api.ErrNoBlob
}

func TestLogThatTimesOutIsNotReportedAsGone(t *testing.T) {
	w, id := finishedLog(t, false), job(1, 1)
	seal(w, id, 1, w.Nodes["b"], w.Nodes["c"])
	node := w.Nodes["a"]
	deps := node.Deps()
	deps.Sealed = hungHolders{deps.Sealed}
	config := api.Config{URL: "http://a", Version: "test", Check: func(fsm.Commit) error { return nil }}
	server, err := api.New(config, deps, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	node.Public = httptest.NewServer(server.Handler())
	t.Cleanup(node.Public.Close)

	j, _ := node.State().Job(id)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
	defer cancel()
	if _, err := server.LogIndex(ctx, id, j.Attempts[0], 0); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("LogIndex returned %v, want the error of its context", err)
	}

	var c api.JobCause
	node.Call("GET", "/api/v1/jobs/1.1/cause", "").Want(200).Decode(&c)
	if !strings.Contains(c.LogError, "try again") {
		t.Errorf("log error = %q, want advice to try again", c.LogError)
	}
}
