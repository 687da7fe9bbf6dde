package web_test

import "testing"

// TestLeavePage checks that the node in the path leaves, and not the node that serves the browser or the leader.
func TestLeavePage(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c", "d")
	w.Nodes["b"].AppliesLog, w.Nodes["c"].AppliesLog, w.Nodes["d"].Down = false, false, true
	u := user{t, w.Nodes["b"], w.Nodes["b"].SignIn()}
	const path = "/nodes/c/leave"
	wantText(t, "the cluster", u.page("/nodes"), []string{`href="` + path + `"`}, []string{"/nodes/d/leave"})
	wantText(t, "the confirmation", u.page(path), []string{"host-c", `action="` + path + `"`}, nil)
	u.node.PostForm(u.cookie, path, nil, "Sec-Fetch-Site", "cross-site").Want(403)
	u.post("/nodes/d/leave", "").Want(404)
	u.post("/nodes/unknown/leave", "").Want(404)
	if w.Nodes["c"].Left {
		t.Fatal("the node left without confirmation")
	}
	wantText(t, "the result", u.post(path, "").Want(200).Body, []string{"has left the cluster"}, nil)
	for id, n := range w.Nodes {
		if n.Left != (id == "c") {
			t.Errorf("node %s left: %v", id, n.Left)
		}
	}
}

func TestLeavePageNeedsAdmin(t *testing.T) {
	_, admin := adminOnFollower(t)
	dev := admin.withToken(`{"name": "dev", "role": "developer"}`)
	wantText(t, "the cluster", dev.page("/nodes"), nil, []string{"/leave"})
	dev.post("/nodes/a/leave", "").Want(403)
}
