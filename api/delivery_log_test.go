package api_test

import (
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/inbox"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// storeDelivery adds a delivery to a node's inbox and returns its ID.
func storeDelivery(n *apitest.Node, repo string, o inbox.Outcome) string {
	n.World.T.Helper()
	d := inbox.Delivery{Path: "/hooks/github", Event: "push", Repo: repo}
	if err := n.Inbox.Keep(&d, []byte(`{"of": "`+repo+`"}`)); err != nil {
		n.World.T.Fatal(err)
	}
	if err := n.Inbox.Settle(d.ID, o); err != nil {
		n.World.T.Fatal(err)
	}
	return d.ID
}

func TestDeliveriesOfAllNodes(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	a, b := w.Nodes["a"], w.Nodes["b"]
	w.Elect("") // listing needs no leader
	first := storeDelivery(a, "acme/api", inbox.Outcome{Status: inbox.Accepted, Build: 1})
	second := storeDelivery(b, "acme/web", inbox.Outcome{Status: inbox.Ignored, Reason: "ping"})
	unsigned := inbox.Delivery{Path: "/hooks/github", Repo: "acme/api"}
	if err := b.Inbox.Refuse(&unsigned, "not signed"); err != nil {
		t.Fatal(err)
	}
	list := func(n *apitest.Node, query string) (ids []string, l api.DeliveryList) {
		t.Helper()
		n.Call("GET", "/api/v1/hooks"+query, "").Want(200).Decode(&l)
		for _, d := range l.Deliveries {
			ids = append(ids, d.ID)
		}
		return ids, l
	}
	for _, n := range w.Nodes {
		ids, l := list(n, "")
		if len(ids) != 3 || len(l.Missing) != 0 {
			t.Fatalf("at %s: %+v", n.ID, l)
		}
		for _, d := range l.Deliveries {
			if want := map[string]string{first: "a", second: "b", unsigned.ID: "b"}[d.ID]; string(d.Node) != want ||
				d.NodeName != "host-"+want {
				t.Errorf("at %s: delivery %s is reported on node %s (%s)", n.ID, d.ID, d.Node, d.NodeName)
			}
		}
		if ids, _ := list(n, "?repo=acme/api&outcome=accepted"); len(ids) != 1 || ids[0] != first {
			t.Errorf("at %s: accepted deliveries of acme/api: %v", n.ID, ids)
		}
		if ids, _ := list(n, "?limit=1"); len(ids) != 1 {
			t.Errorf("at %s: limit=1 returned %v", n.ID, ids)
		}
		var d api.DeliveryBody
		n.Call("GET", "/api/v1/hooks/"+second, "").Want(200).Decode(&d)
		if d.Node != "b" || d.Body != `{"of": "acme/web"}` || d.Status != inbox.Ignored {
			t.Errorf("at %s: %+v", n.ID, d)
		}
		n.Call("GET", "/api/v1/hooks/0123456789ABCDEF", "").WantProblem(404, api.CodeNotFound)
		n.Call("GET", "/api/v1/hooks/0123", "").WantProblem(422, api.CodeInvalid)
	}
	a.Call("GET", "/api/v1/hooks?outcome=lost", "").WantProblem(422, api.CodeInvalid)
	for _, path := range []string{"/api/v1/hooks", "/api/v1/hooks/" + first} {
		a.CallWithoutToken("GET", path, "").WantProblem(401, api.CodeUnauthorized)
	}

	b.Unreachable = true
	ids, l := list(a, "")
	if len(ids) != 1 || len(l.Missing) != 1 || l.Missing[0].Node != "b" || !strings.Contains(l.Missing[0].Reason, "refused") {
		t.Errorf("without b: %+v", l)
	}
	resp := a.Call("GET", "/api/v1/hooks/"+second, "").WantProblem(503, api.CodeNodeUnreachable)
	if !strings.Contains(resp.Body, "host-b") {
		t.Errorf("the error does not name the node: %s", resp.Body)
	}
}

func TestReplayAtAnyNode(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	a, b := w.Nodes["a"], w.Nodes["b"]
	id := storeDelivery(b, "acme/api", inbox.Outcome{Status: inbox.Accepted, Build: 7})
	for _, n := range w.Nodes {
		var d api.Delivery
		n.Call("POST", "/api/v1/hooks/"+id+"/replay", "").Want(200).Decode(&d)
		if d.Status != inbox.Known || d.Build != 7 || d.Node != "b" {
			t.Errorf("at %s: %+v", n.ID, d)
		}
		for range 2 { // the second request is a retry
			n.Call("POST", "/api/v1/hooks/"+id+"/replay?force=true", "", "Idempotency-Key", string(n.ID)).Want(200).Decode(&d)
			if d.Status != inbox.Accepted || d.Build != 8 {
				t.Errorf("at %s, with force: %+v", n.ID, d)
			}
		}
	}
	if len(b.ReplayKeys) != 4 || b.ReplayKeys[0] != b.ReplayKeys[1] || b.ReplayKeys[1] == b.ReplayKeys[2] || b.ReplayKeys[2] != b.ReplayKeys[3] {
		t.Errorf("replayed with keys %q", b.ReplayKeys)
	}
	unsigned := inbox.Delivery{Path: "/hooks/github"}
	if err := b.Inbox.Refuse(&unsigned, "not signed"); err != nil {
		t.Fatal(err)
	}
	for _, n := range w.Nodes {
		n.Call("POST", "/api/v1/hooks/"+unsigned.ID+"/replay?force=true", "").WantProblem(409, api.CodeConflict)
		n.CallWithoutToken("POST", "/api/v1/hooks/"+id+"/replay", "").WantProblem(401, api.CodeUnauthorized)
	}
	b.Unreachable = true
	a.Call("POST", "/api/v1/hooks/"+id+"/replay", "").WantProblem(503, api.CodeNodeUnreachable)
}

func TestLargestDeliveryReachesAnotherNode(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	d := inbox.Delivery{Path: "/hooks/github", Event: "push", Repo: "acme/api"}
	// The body is not UTF-8, so the public response omits it and the test stays fast.
	if err := w.Nodes["b"].Inbox.Keep(&d, []byte(strings.Repeat("\xff", 25<<20))); err != nil {
		t.Fatal(err)
	}
	var got api.DeliveryBody
	w.Nodes["a"].Call("GET", "/api/v1/hooks/"+d.ID, "").Want(200).Decode(&got)
	if got.Size != 25<<20 {
		t.Errorf("size %d", got.Size)
	}
}
