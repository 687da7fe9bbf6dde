package web_test

import (
	"net/url"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
)

// wantText checks that body contains every string in has and none in hasNot.
func wantText(t *testing.T, name, body string, has, hasNot []string) {
	t.Helper()
	for _, text := range has {
		if !strings.Contains(body, text) {
			t.Errorf("%s: page does not contain %q:\n%s", name, text, body)
		}
	}
	for _, text := range hasNot {
		if strings.Contains(body, text) {
			t.Errorf("%s: page unexpectedly contains %q", name, text)
		}
	}
}

// withoutHead removes a page's head. Its ports, timestamps and signatures can contain a number or a short word by chance.
func withoutHead(page string) string {
	_, body, _ := strings.Cut(page, "</head>")
	return body
}

// TestClusterPage drains and resumes a node from the cluster page, then checks how a lost node is shown.
func TestClusterPage(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	id := w.Build("runs", "waits")
	w.Assign(job(id, 1), "b")
	w.Start(job(id, 1))
	w.Nodes["b"].Usage = &api.NodeUsage{CPU: 2400, Memory: 3 << 30, DiskFree: 7 << 30}
	n := w.Nodes["c"]
	cookie := n.SignIn()
	getPage := func() string { return n.CallWithoutToken("GET", "/nodes", "", "Cookie", cookie).Want(200).Body }
	wantText(t, "the cluster", withoutHead(getPage()), []string{
		"All 3 nodes are online.", "host-a is the leader; Raft voters: 3.", "0.1 of 8 reserved", "2.4 used", "1 MiB of 16 GiB reserved", "3 GiB used", `<rect width="30" height="8" class="part"/>`, `href="/jobs/1.1/log"`,
		`href="/builds/1#job-1.2"`, "not enough CPU for 1.2", `action="/nodes/b/drain"`,
	}, []string{"/resume", "lost"})
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id}})
	wantText(t, "an empty queue", getPage(), []string{"narwhal node --join a.lan:9898 --token-file join-token"}, nil)
	location := n.PostForm(cookie, "/nodes/b/drain", url.Values{}, "Sec-Fetch-Site", "same-origin").Want(303).Header.Get("Location")
	if !strings.HasPrefix(location, "/nodes?index=") {
		t.Errorf("drain redirects to %q", location)
	}
	wantText(t, "a drained node", getPage(), []string{"draining", `action="/nodes/b/resume"`, "drained by admin"}, []string{`action="/nodes/b/drain"`})
	n.PostForm(cookie, "/nodes/b/resume", url.Values{}, "Sec-Fetch-Site", "same-origin").Want(303)
	n.PostForm(cookie, "/nodes/b/drain", url.Values{}, "Sec-Fetch-Site", "cross-site").Want(403)
	if b, _ := n.State().Node("b"); b.Drained {
		t.Error("node is drained: a cross-site form was accepted, or resume failed")
	}
	w.Nodes["b"].Down = true
	wantText(t, "a lost node", getPage(), []string{"2 of 3 nodes are online. Lost: host-b."}, nil)
	n.PostForm(cookie, "/nodes/nobody/drain", url.Values{}, "Sec-Fetch-Site", "same-origin").Want(404)
}

// TestEventsPage checks that the events page shows the audit log.
func TestEventsPage(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	wantText(t, "no events", n.Call("GET", "/events", "").Want(200).Body, []string{"<code>narwhal secret set NAME</code>"}, nil)
	w.Must(fsm.Command{SetSecret: &fsm.SetSecret{Secret: fsm.Secret{Repo: "acme/api", Name: "TOKEN",
		Sealed: []byte("x"), By: hostile}}})
	for range 50 {
		w.Must(fsm.Command{DrainNode: &fsm.DrainNode{Node: "a", Drain: true, By: "otter"}})
		w.Must(fsm.Command{DrainNode: &fsm.DrainNode{Node: "a", By: "otter"}})
	}
	page := n.Call("GET", "/events", "").Want(200)
	wantPolicy(t, "/events", page)
	wantText(t, "the first page", page.Body, []string{"<strong>otter</strong> drained node <code>host-a</code>", `href="/events?before=2"`}, []string{"TOKEN"})
	page = n.Call("GET", "/events?before=2", "").Want(200)
	wantPolicy(t, "/events", page)
	wantText(t, "the last page", page.Body, []string{`set secret <code>TOKEN</code> of <a href="/repos/acme/api">`}, []string{"Older"})
}
