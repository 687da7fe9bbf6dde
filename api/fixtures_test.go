package api_test

import (
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strconv"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

func fsmID(text string) fsm.NodeID { return fsm.NodeID(text) }

func itoa(id fsm.BuildID) string { return strconv.FormatUint(uint64(id), 10) }

const sha = apitest.SHA

func job(build fsm.BuildID, seq uint32) fsm.JobID { return apitest.Job(build, seq) }

func newWorld(t *testing.T, change func(*api.Config), names ...string) *apitest.World {
	t.Helper()
	return apitest.New(t, change, names...)
}

func discard() *slog.Logger { return slog.New(slog.DiscardHandler) }

// serve calls a handler without a network.
func serve(h http.Handler, path, cookie string) *http.Response {
	return serveMethod(h, http.MethodGet, path, cookie)
}

func serveMethod(h http.Handler, method, path, cookie string) *http.Response {
	r := httptest.NewRequest(method, path, nil)
	if cookie != "" {
		r.Header.Set("Cookie", cookie)
	}
	rec := httptest.NewRecorder()
	h.ServeHTTP(rec, r)
	return rec.Result()
}

// discardBody reads the rest of a response. It returns an error if the connection was aborted.
func discardBody(resp *http.Response) error {
	_, err := io.Copy(io.Discard, resp.Body)
	return err
}

// replaceNodeHandler replaces the handler that other nodes reach on n.
func replaceNodeHandler(n *apitest.Node, h http.Handler) { n.Private.Config.Handler = h }
