package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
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
		resp := w.Nodes[at].CallWithoutToken("GET", path, "", append(auth, "If-None-Match", tag)...).Want(want)
		if want == 304 && (resp.Body != "" || !strings.HasSuffix(tag, resp.Header.Get("ETag"))) {
			t.Errorf("%s: ETag %s, sent %s, body %q", path, resp.Header.Get("ETag"), tag, resp.Body)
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
	if resp := n.Call("GET", "/api/v1/builds/99", "").Want(404); resp.Header.Get("ETag") != "" {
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
