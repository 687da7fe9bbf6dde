package web_test

import (
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

var failoverMeta = regexp.MustCompile(`<meta name="narwhal-nodes" content="([^"]+)">\s*<meta name="narwhal-ticket" content="([^"]+)">\s*<meta name="narwhal-pass" content="([^"]+)">`)

// TestFailover checks that a page can use its ticket to reload itself from another node.
func TestFailover(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	a, b := w.Nodes["a"], w.Nodes["b"]
	w.Build("test")
	page := a.CallWithoutToken("GET", "/builds/1", "", "Cookie", a.SignIn()).Want(200)
	found := failoverMeta.FindStringSubmatch(page.Body)
	if found == nil || found[1] != b.Public.URL {
		t.Fatalf("failover meta tags = %q, want node %s", found, b.Public.URL)
	}
	if policy := page.Header.Get("Content-Security-Policy"); !strings.Contains(policy, "connect-src 'self' "+b.Public.URL+";") {
		t.Errorf("CSP does not allow connecting to %s: %s", b.Public.URL, policy)
	}
	ticket := "?" + url.Values{"ticket": {found[2]}}.Encode()
	other := b.CallWithoutToken("GET", "/builds/1"+ticket, "", "Origin", a.Public.URL).Want(200)
	if got := other.Header.Get("Access-Control-Allow-Origin"); got != a.Public.URL {
		t.Errorf("request from %s: Access-Control-Allow-Origin = %q", a.Public.URL, got)
	}
	wantText(t, "the page on another node", other.Body, []string{`id="job-1.1"`, "Sign out"}, []string{`action="/builds/`, "narwhal-ticket"})
	update := b.CallWithoutToken("GET", "/builds/1"+ticket+"&job=1.0&tab=log&refresh", "", "Origin", a.Public.URL).Want(200)
	wantText(t, "the update of a job's page", update.Body, []string{`data-job="1.0"`}, nil)
	for _, path := range []string{"/nodes", "/events", "/jobs/1.1/log", "/api/v1/builds", "/api/v1/secrets", "/api/v1/tokens"} {
		b.CallWithoutToken("GET", path+ticket, "", "Origin", a.Public.URL).Want(401)
	}
	b.CallWithoutToken("POST", "/builds/1/cancel"+ticket, "", "Origin", a.Public.URL).Want(401)
	for _, origin := range []string{"http://evil.example", "null", ""} {
		rejected := b.CallWithoutToken("GET", "/builds/1"+ticket, "", "Origin", origin).Want(401)
		if got := rejected.Header.Get("Access-Control-Allow-Origin"); got != "" {
			t.Errorf("origin %q was allowed: Access-Control-Allow-Origin = %q", origin, got)
		}
	}
	form := func(pass string) string { return url.Values{"pass": {pass}}.Encode() }
	headers := []string{"Content-Type", "application/x-www-form-urlencoded", "Origin"}
	renewed := b.CallWithoutToken("POST", "/ticket", form(found[3]), append(headers, a.Public.URL)...).Want(200)
	if got := renewed.Header.Get("Access-Control-Allow-Origin"); got != a.Public.URL {
		t.Errorf("ticket renewal from %s: Access-Control-Allow-Origin = %q", a.Public.URL, got)
	}
	b.CallWithoutToken("GET", "/builds/1?"+url.Values{"ticket": {renewed.Body}}.Encode(), "", "Origin", a.Public.URL).Want(200)
	b.CallWithoutToken("POST", "/ticket", form(found[3]), append(headers, "http://evil.example")...).Want(401)
	b.CallWithoutToken("POST", "/ticket", form(found[2]), append(headers, a.Public.URL)...).Want(401)
	if page := a.Call("GET", "/builds/1", "").Want(200).Body; strings.Contains(page, "narwhal-ticket") {
		t.Error("a request with a bearer token got a ticket")
	}
}

// TestFailoverFromNonReplica checks a node that does not replicate the Raft log, so the leader renders its pages.
// The pages must still use that node's origin and list the leader as a failover node.
func TestFailoverFromNonReplica(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Build("test")
	a, b := w.Nodes["a"], w.Nodes["b"]
	b.StopReplicating()
	page := b.CallWithoutToken("GET", "/builds/1", "", "Cookie", b.SignIn()).Want(200)
	found := failoverMeta.FindStringSubmatch(page.Body)
	if found == nil || found[1] != a.Public.URL {
		t.Fatalf("failover meta tags = %q, want node %s", found, a.Public.URL)
	}
	other := a.CallWithoutToken("GET", "/builds/1?"+url.Values{"ticket": {found[2]}}.Encode(), "", "Origin", b.Public.URL).Want(200)
	if got := other.Header.Get("Access-Control-Allow-Origin"); got != b.Public.URL {
		t.Errorf("request from %s: Access-Control-Allow-Origin = %q", b.Public.URL, got)
	}
}

// TestFailoverPagesAreComplete checks that a page's own API calls are allowed when the page is loaded with a ticket
// from another node, whether or not that node is the leader.
func TestFailoverPagesAreComplete(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	a, b := w.Nodes["a"], w.Nodes["b"]
	id := w.Build()
	w.Assign(job(id, 0), "a")
	w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{
		Jobs:      []pipeline.Job{{Name: "test", Image: "alpine", Steps: []pipeline.Step{{Name: "step"}}}},
		Schedules: []pipeline.Schedule{{Cron: "30 3 * * *", Timezone: "UTC", Branch: "main"}},
	}})
	page := a.CallWithoutToken("GET", "/builds/1", "", "Cookie", a.SignIn()).Want(200)
	ticket := "?" + url.Values{"ticket": {failoverMeta.FindStringSubmatch(page.Body)[2]}}.Encode()
	for _, leader := range []fsm.NodeID{"a", "b"} {
		w.Elect(leader)
		build := b.CallWithoutToken("GET", "/builds/1"+ticket, "", "Origin", a.Public.URL).Want(200).Body
		wantText(t, "the build page on another node, with leader "+string(leader), build, []string{"Waiting because"},
			[]string{"Wait reason unavailable", "API token"})
		repo := b.CallWithoutToken("GET", "/repos/acme/api"+ticket+"&tab=schedules", "", "Origin", a.Public.URL).Want(200).Body
		wantText(t, "the repository page on another node", repo, []string{"30 3 * * *"}, []string{"No schedules"})
	}
	for _, path := range []string{"/api/v1/schedules", "/api/v1/hooks"} {
		b.CallWithoutToken("GET", path+ticket, "", "Origin", a.Public.URL).Want(401)
	}
}
