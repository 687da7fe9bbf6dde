package api_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// TestETags sends If-None-Match. The response must be 304 for as long as the body is unchanged, despite other
// writes, and never for a caller who would get a different body.
func TestETags(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := w.Build("test")
	w.Build("other")
	path := "/api/v1/builds/" + itoa(id)
	n := w.Nodes["a"]
	tag := n.Call("GET", path, "").Want(200).Header.Get("ETag")
	check := func(at fsm.NodeID, path, tag string, want int, auth ...string) {
		t.Helper()
		if auth == nil {
			auth = []string{"Authorization", "Bearer " + n.Auth.Token()}
		}
		a := w.Nodes[at].Bare("GET", path, "", append(auth, "If-None-Match", tag)...).Want(want)
		if want == 304 && (a.Body != "" || !strings.HasSuffix(tag, a.Header.Get("ETag"))) {
			t.Errorf("%s: ETag %s, sent %s, body %q", path, a.Header.Get("ETag"), tag, a.Body)
		}
	}
	check("a", path, tag, 304)
	check("b", path, tag, 304) // on any node
	check("a", path, "W/"+tag, 304)
	check("a", path+"?index=1", tag, 304)
	w.Build("more") // an unrelated write
	check("a", path, tag, 304)
	check("a", path, `"x", `+tag, 304)     // in a list of ETags
	check("a", "/api/v1/builds", tag, 200) // a different request
	check("a", "/api/v1/builds/2", tag, 200)
	w.Assign(job(id, 1), "a")
	check("a", path, tag, 200)

	list := n.Call("GET", "/api/v1/builds", "").Want(200).Header.Get("ETag")
	check("a", "/api/v1/builds", list, 200, token(w, "narrow", fsm.RoleReader, "other/*")...)
	check("a", "/api/v1/builds?limit=1", list, 200)
	if a := n.Call("GET", "/api/v1/builds/99", "").Want(404); a.Header.Get("ETag") != "" {
		t.Error("an error response has an ETag")
	}
	addNotificationTargets(w)
	for _, path := range []string{"forges", "webhooks", "hooks", "secrets", "schedules", "tokens", "nodes/a"} {
		path = "/api/v1/" + path
		check("b", path, n.Call("GET", path, "").Want(200).Header.Get("ETag"), 304)
	}
	// Gossip is not part of the state, so responses that depend on it are regenerated.
	nodes := n.Call("GET", "/api/v1/nodes", "").Want(200).Header.Get("ETag")
	check("a", "/api/v1/nodes", nodes, 304)
	w.Nodes["b"].Full = true
	check("a", "/api/v1/nodes", nodes, 200)
}

// TestPagination reads each list one item at a time. No item may be repeated or skipped.
func TestPagination(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	for i := range 3 {
		w.Build("test")
		w.Must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Repo: fmt.Sprint("r", i%2), Name: fmt.Sprint("S", i), Sealed: []byte("x")}}})
		_, digest := w.Nodes["a"].Auth.NewToken(access.Caller{}, "")
		w.Must(fsm.Command{AddGrant: &fsm.AddGrant{Grant: fsm.Grant{Digest: digest, Name: fmt.Sprint("t", i), Role: fsm.RoleReader}}})
	}
	addNotificationTargets(w)
	n := w.Nodes["a"]
	for list, key := range map[string]string{"forges": "address", "webhooks": "name", "builds": "id", "jobs": "id", "nodes": "id", "secrets": "name", "tokens": "name", "audit": "seq"} {
		onePage, paged := listKeys(n, list, key, 200), listKeys(n, list, key, 1)
		if len(onePage) < 3 || strings.Join(onePage, " ") != strings.Join(paged, " ") {
			t.Errorf("%s: one page has %q, pages of one have %q", list, onePage, paged)
		}
		n.Call("GET", "/api/v1/"+list+"?cursor=!", "").Want(422)
	}
}

// addNotificationTargets adds three forges and three outgoing webhooks.
func addNotificationTargets(w *apitest.World) {
	w.T.Helper()
	w.Must(fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}})
	for i := range 3 {
		host := fmt.Sprintf("git%d.example.com", i)
		for name, kind := range map[string]fsm.ListenerKind{fsm.ForgeListener(host): fsm.KindGitea, fsm.WebhookListener(fmt.Sprint("w", i)): fsm.KindWebhook} {
			w.Must(fsm.Command{SetListener: &fsm.SetListener{Listener: fsm.Listener{Name: name, Kind: kind, URL: "https://" + host, Sealed: []byte("x")}}})
		}
	}
}

// listKeys returns the key field of every item in a list, reading limit items per page.
func listKeys(n *apitest.Node, list, key string, limit int) (keys []string) {
	cursor := ""
	for range 100 {
		var page map[string]any
		n.Call("GET", fmt.Sprintf("/api/v1/%s?limit=%d%s", list, limit, cursor), "").Want(200).Into(&page)
		items, _ := page[map[string]string{"audit": "deeds"}[list]].([]any)
		if items == nil {
			items, _ = page[list].([]any)
		}
		for _, item := range items {
			keys = append(keys, fmt.Sprint(item.(map[string]any)[key]))
		}
		next, more := page["next"].(string)
		if !more {
			return keys
		}
		cursor = "&cursor=" + next
	}
	return append(keys, "(too many pages)")
}
