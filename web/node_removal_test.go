package web_test

import (
	"net/url"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestRemoveNodePage removes a dead node through the confirmation page.
func TestRemoveNodePage(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	w.Nodes["b"].Down = true
	n := w.Nodes["a"]
	cookie := n.SignIn()
	get := func(path string) string { return n.CallWithoutToken("GET", path, "", "Cookie", cookie).Want(200).Body }
	wantText(t, "the cluster", get("/nodes"), []string{`href="/nodes/b/remove"`}, []string{"/nodes/c/remove"})
	wantText(t, "the confirmation", get("/nodes/b/remove"), []string{"host-b", `action="/nodes/b/remove"`}, nil)
	n.PostForm(cookie, "/nodes/b/remove", url.Values{}, "Sec-Fetch-Site", "cross-site").Want(403)
	n.PostForm(cookie, "/nodes/c/remove", url.Values{}, "Sec-Fetch-Site", "same-origin").Want(409)
	if removed := n.State().RemovedNodes(); len(removed) > 0 {
		t.Fatalf("nodes %v were removed without confirmation", removed)
	}
	n.PostForm(cookie, "/nodes/b/remove", url.Values{}, "Sec-Fetch-Site", "same-origin").Want(303)
	wantText(t, "the cluster after the removal", get("/nodes"), []string{"All 2 nodes are online."}, []string{"host-b"})
}
