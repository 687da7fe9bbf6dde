package cacheindex

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/peertest"
)

// The requests are literal, because nodes of earlier releases send them.
func TestCacheRoute(t *testing.T) {
	state, _ := fsm.Apply(fsm.New(), 1, 1, []fsm.Command{{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}}})
	mux := http.NewServeMux()
	cluster := &peertest.Cluster{LeaderID: "a", Handlers: map[fsm.NodeID]http.Handler{"a": mux}}
	client := Client{cluster.Client(t)}
	Leader{
		RequireLeader: client.Peers.RequireLeader, State: func() *fsm.State { return state },
		Propose: func(_ context.Context, c fsm.Command) (fsm.Result, error) {
			var results []fsm.Result
			state, results = fsm.Apply(state, state.Index()+1, 1, []fsm.Command{c})
			return results[0], results[0].Err
		},
	}.Register(mux)
	post := func(path, body string, status int, text string) {
		t.Helper()
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/node/v1/"+path, strings.NewReader(body)))
		if w.Code != status || !strings.Contains(w.Body.String(), text) {
			t.Errorf("%s: got %d %s, want %d with %s", body, w.Code, w.Body, status, text)
		}
	}
	find := `{"find":{"repo":"acme/api","scopes":["repo"],"key":"k-2","restore":["k-"]}}`
	result := `{"repo":"acme/api","scopes":["repo"],"name":"test","key":"k"}`
	entry := `"repo":"acme/api","scope":"repo","key":"k-1","blob":{"digest":"` + strings.Repeat("ab", 32) + `"`
	post("caches", find, 204, "")
	post("results", result, 204, "")
	post("caches", `{"save":{"entry":{`+entry+`,"size":7}}}}`, 204, "")
	post("caches", find, 200, `"k-1"`)
	post("caches", `{"holders":{`+entry+`,"holders":["a","b"]}}}`, 204, "")
	post("caches", find, 200, `["a","b"]`)
	post("caches", `{`, 422, "")

	e, ok, err := client.Find(t.Context(), "acme/api", []string{"repo"}, "k-2", []string{"k-"})
	if !ok || err != nil || e.Key != "k-1" {
		t.Fatalf("Find returned %+v, %t, %v", e, ok, err)
	}
	if err := client.Drop(t.Context(), e); err != nil {
		t.Fatal(err)
	}
	if _, ok, err := client.Find(t.Context(), "acme/api", []string{"repo"}, "k-1", nil); ok || err != nil {
		t.Errorf("after Drop, Find returned %t, %v", ok, err)
	}

	cluster.LeaderID = "b"
	post("caches", find, 503, "")
	post("results", result, 503, "")
}
