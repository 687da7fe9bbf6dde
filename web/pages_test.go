package web_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// hostile is markup that a commit author or a job could try to inject into a page.
const hostile = `<script>alert(1)</script>"'><img src=x onerror=alert(2)>`

var (
	assetScript = regexp.MustCompile(`<script type="module" src="/assets/[0-9a-f]+/[a-z]+\.js"></script>`)
	assetImage  = regexp.MustCompile(`<img src="/assets/[0-9a-f]+/icon\.svg" alt="" width="22" height="22">`)
	quoted      = regexp.MustCompile(`"[^"]*"`)
	// otherNodes matches the failover nodes in a Content-Security-Policy.
	otherNodes = regexp.MustCompile(` http://127\.0\.0\.1:\d+`)
	inlineCode = regexp.MustCompile(`(?i)<script|<style|<[^>]* style=|<[^>]* on[a-z]+=|javascript:`)
)

// wantPolicy checks a page's security headers, and that its markup complies with the Content-Security-Policy.
func wantPolicy(t *testing.T, path string, resp *apitest.Response) {
	t.Helper()
	const want = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self' data:; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'"
	if got := otherNodes.ReplaceAllString(resp.Header.Get("Content-Security-Policy"), ""); got != want {
		t.Errorf("%s: Content-Security-Policy = %q, want %q", path, got, want)
	}
	if resp.Header.Get("Referrer-Policy") != "same-origin" || resp.Header.Get("X-Content-Type-Options") != "nosniff" {
		t.Errorf("%s: missing security headers: %v", path, resp.Header)
	}
	rest := assetImage.ReplaceAllString(assetScript.ReplaceAllString(resp.Body, ""), "")
	if found := inlineCode.FindString(quoted.ReplaceAllString(rest, `""`)); found != "" {
		t.Errorf("%s: inline script or style violates the CSP: %q", path, found)
	}
	if strings.Contains(rest, "<img") || strings.Contains(rest, "<script") {
		t.Errorf("%s: page contains injected markup:\n%s", path, rest)
	}
}

func TestPages(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	id := w.Build("test")
	w.Assign(job(id, 1), "b")
	w.Start(job(id, 1))
	w.Nodes["b"].Logs.Write(t, job(id, 1), 1, "from the other node")
	cookie := w.Nodes["a"].SignIn()
	for path, texts := range map[string][]string{
		"/":                         {`href="/builds/1"`, "acme/api", sha[:10], "running"},
		"/builds/1":                 {sha, "test", "host-b", "from the other node"},
		"/jobs/1.1/log?tab=details": {"host-b", `href="/jobs/1.1/log?attempt=1"`},
		"/jobs/1.1/log":             {"from the other node", "/api/v1/jobs/1.1/logs?attempt=1"},
		"/jobs/1.1/log?attempt=1":   {"from the other node"},
		"/nodes":                    {"host-a", "host-b", ">leader<", "tolerates one failure", "no isolation"},
		"/login":                    {"prints a URL"},
		"/builds/1?consistent":      {sha},
		"/?before=1":                {"No builds match"},
		"/?before=what%3Cis%3Ethis": {"acme/api"},
	} {
		resp := w.Nodes["a"].CallWithoutToken("GET", path, "", "Cookie", cookie).Want(200)
		if got := resp.Header.Get("Content-Type"); got != "text/html; charset=utf-8" {
			t.Errorf("%s: Content-Type = %q", path, got)
		}
		for _, text := range append(texts, "<!doctype html>", "</html>") {
			if !strings.Contains(resp.Body, text) {
				t.Errorf("%s: page does not contain %q:\n%s", path, text, resp.Body)
			}
		}
		wantPolicy(t, path, resp)
	}
	for path, status := range map[string]int{"/builds/9": 404, "/builds/x": 404, "/jobs/1.9/log": 404,
		"/jobs/x/log": 422, "/jobs/1.1/log?attempt=9": 404} {
		if resp := w.Nodes["a"].CallWithoutToken("GET", path, "", "Cookie", cookie).Want(status); !strings.Contains(resp.Body,
			"<!doctype html>") {
			t.Errorf("%s: response is not an HTML page: %s", path, resp.Body)
		}
	}
	w.Nodes["b"].Down = true
	if body := w.Nodes["a"].CallWithoutToken("GET", "/jobs/1.1/log", "", "Cookie",
		cookie).Want(200).Body; !strings.Contains(body, "host-b") || !strings.Contains(body, "is unreachable") {
		t.Errorf("page does not report the unreachable log: %s", body)
	}
}

// TestPagesShowAllowedFailures checks which failed and errored jobs are marked as allowed, including jobs from older
// plans that allow failures but not errors.
func TestPagesShowAllowedFailures(t *testing.T) {
	w := newWorld(t, nil, "a")
	id := w.Build()
	p := &pipeline.Pipeline{}
	for name, errs := range map[string]bool{"new": true, "old": false} {
		for _, end := range []string{"fails", "errs"} {
			p.Jobs = append(p.Jobs, pipeline.Job{Name: name + end, Image: "alpine",
				Steps: []pipeline.Step{{Name: "step"}}, AllowFailure: true, AllowErrors: errs})
		}
	}
	w.Assign(job(id, 0), "a")
	w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: p})
	want := map[string]bool{"newfails": true, "newerrs": true, "oldfails": true, "olderrs": false}
	for i, spec := range p.Jobs {
		status, cause := fsm.Failed, fsm.CauseFailure
		if strings.HasSuffix(spec.Name, "errs") {
			status, cause = fsm.Errored, fsm.CauseConfig
		}
		j := job(id, uint32(i+1))
		w.Assign(j, "a")
		w.Finish(j, fsm.Outcome{Status: status, Cause: cause})
		var got api.Job
		w.Nodes["a"].Call("GET", "/api/v1/jobs/"+j.String(), "").Want(200).Decode(&got)
		if got.Allowed != want[spec.Name] {
			t.Errorf("%s: status %s, allowed = %v", spec.Name, got.Status, got.Allowed)
		}
		page := w.Nodes["a"].Call("GET", "/jobs/"+j.String()+"/log", "").Want(200).Body
		for _, part := range []string{`(?s)id="state"(.*?)</ul>`, `(id="job-` + j.String() + `".*?)</a>`} {
			if text := capture(t, page, part); strings.Contains(text, ", allowed") != want[spec.Name] {
				t.Errorf("%s: want allowed = %v in %s", spec.Name, want[spec.Name], text)
			}
		}
	}
}

func TestBuildsPagination(t *testing.T) {
	w := newWorld(t, nil, "a")
	for range 51 {
		w.Build()
	}
	first := w.Nodes["a"].Call("GET", "/", "").Want(200).Body
	if !strings.Contains(first, `href="/?before=2"`) || strings.Contains(first, `href="/builds/1"`) {
		t.Error("first page should have 50 builds and a link to older builds")
	}
	if second := w.Nodes["a"].Call("GET", "/?before=2", "").Want(200).Body; !strings.Contains(second, `href="/builds/1"`) || strings.Contains(second, "Older") {
		t.Errorf("second page %s", second)
	}
}

// TestPagesEscape puts hostile text in every field that comes from outside.
func TestPagesEscape(t *testing.T) {
	w := newWorld(t, nil, "a")
	id := w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: "k", Commit: fsm.Commit{
		Repo: "acme/" + hostile, CloneURL: "https://example.org/x.git", SHA: hostile, Ref: "refs/heads/" + hostile,
		Event:   fsm.EventPush,
		Message: hostile, Author: hostile,
	}}}).Build
	plan := fsm.JobID{Build: id}
	w.Assign(plan, "a")
	w.Finish(plan, fsm.Outcome{Status: fsm.Passed, Plan: &pipeline.Pipeline{Jobs: []pipeline.Job{
		{Name: hostile, Image: hostile, Resources: pipeline.Resources{CPU: 1}, Steps: []pipeline.Step{{Name: hostile}}},
	}}})
	w.Assign(job(id, 1), "a")
	w.Start(job(id, 1))
	w.Nodes["a"].Logs.Write(t, job(id, 1), 1, hostile, "</pre>"+hostile)
	w.Finish(job(id, 1), fsm.Outcome{Status: fsm.Failed, Cause: fsm.Cause(hostile), Message: hostile, LogBytes: 9})
	w.Must(fsm.Command{UpsertNode: &fsm.UpsertNode{Node: fsm.Node{
		ID: "a", Name: hostile, Incarnation: 2, Executor: hostile, Version: hostile, Capacity: pipeline.Resources{CPU: 8000},
	}}})
	for path, times := range map[string]int{"/": 3, "/builds/1": 8, "/jobs/1.1/log": 3, "/nodes": 3} {
		resp := w.Nodes["a"].Call("GET", path, "").Want(200)
		wantPolicy(t, path, resp)
		if got := strings.Count(resp.Body, "alert(1)"); got < times { // make sure that the text is rendered at all
			t.Errorf("%s shows the text %d times, want %d or more", path, got, times)
		}
	}
	wantPolicy(t, "a URL with markup", w.Nodes["a"].Call("GET", "/jobs/<script>/log", "").Want(422))
}

// TestAnonymousUsersSeeSignInPage checks that browsers get the sign-in page and API clients get a JSON error.
func TestAnonymousUsersSeeSignInPage(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	w.Build("secret-job")
	resp := n.CallWithoutToken("GET", "/builds/1", "", "Accept", "text/html,*/*").Want(401)
	if !strings.Contains(resp.Body, "prints a URL") || strings.Contains(resp.Body, "secret-job") || strings.Contains(resp.Body, "acme") {
		t.Errorf("unexpected page for an anonymous user: %s", resp.Body)
	}
	if !strings.Contains(resp.Body, `name="back" value="/builds/1"`) {
		t.Errorf("sign-in form does not return to the build: %s", resp.Body)
	}
	if resp := n.CallWithoutToken("GET", "/api/v1/builds", "", "Accept", "text/html").Want(401); !strings.HasPrefix(resp.Body, "{") {
		t.Errorf("API response is not JSON: %s", resp.Body)
	}
}

// TestNotFoundPage checks the error pages for unknown URLs and for builds that the user may not see.
func TestNotFoundPage(t *testing.T) {
	w := newWorld(t, func(c *api.Config) { c.PublicRead = []string{"acme/open"} }, "a")
	n := w.Nodes["a"]
	w.Build("secret-job")
	browser := []string{"Accept", "text/html,*/*"}
	page := n.CallWithoutToken("GET", "/builds/1?x=1", "", browser...).Want(404)
	wantPolicy(t, "a private build", page)
	wantText(t, "a private build", page.Body, []string{"<!doctype html>", "build 1 not found", `href="/login?back=%2fbuilds%2f1%3fx%3d1"`}, []string{"secret-job"})
	wantText(t, "unknown URL, anonymous", n.CallWithoutToken("GET", "/nothing", "", browser...).Want(401).Body, []string{"<!doctype html>", `name="back" value="/nothing"`}, nil)
	page = n.CallWithoutToken("GET", "/nothing", "", append(browser, "Cookie", n.SignIn())...).Want(404)
	wantText(t, "unknown URL, signed in", page.Body,
		[]string{"<!doctype html>", "no route for GET /nothing", "Sign out"}, []string{"/login"})
	n.Call("GET", "/nothing", "").WantProblem(404, api.CodeNotFound)
}

func TestSignOut(t *testing.T) {
	w := newWorld(t, nil, "a")
	n := w.Nodes["a"]
	cookie := n.SignIn()
	resp := n.CallWithoutToken("POST", "/logout", "", "Cookie", cookie, "Sec-Fetch-Site", "same-origin").Want(303)
	if got := resp.Header.Get("Set-Cookie"); !strings.HasPrefix(got, "narwhal_session=;") || !strings.Contains(got, "Max-Age=0") {
		t.Errorf("cookie %q", got)
	}
	n.CallWithoutToken("POST", "/logout", "", "Cookie", cookie, "Sec-Fetch-Site", "cross-site").Want(403)
}

// TestDiskFull checks that the node list and the cluster page show nodes whose disk is full.
func TestDiskFull(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Nodes["b"].Full = true
	var list struct{ Nodes []api.Node }
	w.Nodes["a"].Call("GET", "/api/v1/nodes", "").Want(200).Decode(&list)
	if len(list.Nodes) != 2 || list.Nodes[0].DiskFull || !list.Nodes[1].DiskFull {
		t.Errorf("nodes are %+v", list.Nodes)
	}
	if body := w.Nodes["a"].Call("GET", "/nodes", "").Want(200).Body; strings.Count(body, "disk full: not accepting jobs") != 1 {
		t.Errorf("page should show the full disk exactly once:\n%s", body)
	}
}

// TestAssets checks that assets are cacheable under their own hash, and are served uncached under another version's
// hash.
func TestAssets(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	page := n.CallWithoutToken("GET", "/login", "").Want(200)
	wantPolicy(t, "/login", page)
	kinds := map[string]string{"style.css": "text/css", "time.js": "text/javascript", "icon.svg": "image/svg+xml"}
	for name, kind := range kinds {
		url := regexp.MustCompile(`/assets/[0-9a-f]{16}/` + regexp.QuoteMeta(name)).FindString(page.Body)
		resp := n.CallWithoutToken("GET", url, "").Want(200)
		if got := resp.Header.Get("Content-Type"); !strings.HasPrefix(got, kind) ||
			!strings.Contains(resp.Header.Get("Cache-Control"), "immutable") || resp.Body == "" {
			t.Errorf("%s: Content-Type %q, Cache-Control %q", url, got, resp.Header.Get("Cache-Control"))
		}
		other := n.CallWithoutToken("GET", "/assets/0123456789abcdef/"+name, "").Want(200)
		if got := other.Header.Get("Cache-Control"); other.Body != resp.Body || got != "no-store" {
			t.Errorf("%s under another hash: wrong body or Cache-Control %q", name, got)
		}
	}
	for _, path := range []string{"/assets/", "/assets/x", "/assets/x/", "/assets/x/../pages.go", "/assets/x/nothing.js"} {
		if resp := n.CallWithoutToken("GET", path, ""); resp.Status < 300 {
			t.Errorf("%s: unexpected status %d", path, resp.Status)
		}
	}
}

// TestBuildFilters filters builds by their commit metadata, on the page and in the API.
func TestBuildFilters(t *testing.T) {
	w := newWorld(t, nil, "a")
	for i, c := range []fsm.Commit{
		{Repo: "acme/api", Ref: "refs/heads/main", Message: "Fix the Door", Author: "Ada"},
		{Repo: "acme/api", Ref: "refs/heads/next", Message: "open a window", Author: "Grace"},
		{Repo: "acme/web", Ref: "refs/heads/main", Message: "100 % & more", Author: "Ada", Event: fsm.EventSchedule},
	} {
		c.CloneURL, c.SHA, c.Event = "https://example.org/x.git", sha, cmp.Or(c.Event, fsm.EventPush)
		w.Must(fsm.Command{AddBuild: &fsm.AddBuild{Key: string(rune('a' + i)), Commit: c}})
	}
	w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: 2}})
	link := regexp.MustCompile(`class="to" href="/builds/(\d+)"`)
	for query, want := range map[string]string{
		"": "321", "q=DOOR": "1", "q=ada": "31", "q=nothing": "", "repo=acme/api": "21", "repo=acme": "",
		"branch=main": "31", "status=canceled": "2",
		"status=queued&q=ada&repo=acme/web": "3", "q=%25+%26+m": "3", "before=3": "21", "q=" + sha[:8]: "321", "q=+door+": "1",
		"event=push": "21", "event=schedule&author=ada": "3", "author=grace": "2", "author=window": "",
	} {
		page := w.Nodes["a"].Call("GET", "/?"+query, "").Want(200)
		wantPolicy(t, query, page)
		got := ""
		for _, m := range link.FindAllStringSubmatch(page.Body, -1) {
			got += m[1]
		}
		if got != want {
			t.Errorf("%q shows builds %q, want %q", query, got, want)
		}
		var list struct{ Builds []api.Build }
		w.Nodes["a"].Call("GET", "/api/v1/builds?"+strings.ReplaceAll(query, "before=", "cursor="), "").Want(200).Decode(&list)
		listed := ""
		for _, b := range list.Builds {
			listed += fmt.Sprint(b.ID)
		}
		if listed != want && !strings.Contains(query, "+door+") { // only the page trims spaces
			t.Errorf("%q lists builds %q, want %q", query, listed, want)
		}
		if (want == "") != strings.Contains(page.Body, "No builds match") {
			t.Errorf("%q: the empty-list message does not match the result", query)
		}
	}
	if resp := w.Nodes["a"].Call("GET", "/?status=purple", "").Want(422); !strings.Contains(resp.Body, "purple") ||
		!strings.Contains(resp.Body, "passed") {
		t.Errorf("unknown status: %s", resp.Body)
	}
	if resp := w.Nodes["a"].Call("GET", "/?event=purple", "").Want(422); !strings.Contains(resp.Body, "pull_request") {
		t.Errorf("unknown event: %s", resp.Body)
	}
	for range 60 {
		w.Build()
	}
	page := w.Nodes["a"].Call("GET", "/?repo=acme/api&branch=main", "").Want(200).Body
	if !strings.Contains(page, `href="/?before=14&amp;branch=main&amp;repo=acme%2Fapi"`) {
		t.Errorf("the link to older builds loses the filter: %s", regexp.MustCompile(`.*Older.*`).FindString(page))
	}
}

// TestFollowBuilds checks that the event stream reports a new build and its later changes.
func TestFollowBuilds(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	w.Build()
	s := w.Nodes["b"].Stream("/api/v1/builds/events")
	id := w.Build("test")
	for {
		var b api.Build
		e := s.Next()
		if err := json.Unmarshal([]byte(e.Data), &b); err != nil || e.Name != "build" {
			t.Fatalf("event %+v: %v", e, err)
		}
		if b.ID != id {
			t.Errorf("got an event for unchanged build %d", b.ID)
		}
		if b.Status == fsm.Canceled {
			return
		}
		if b.Status == fsm.Running && b.JobsTotal == 2 {
			w.Must(fsm.Command{CancelBuild: &fsm.CancelBuild{Build: id}})
		}
	}
}

// TestNoLeaderPage checks the error page of a node that has no copy of the Raft log and can reach neither a leader
// nor a voter.
func TestNoLeaderPage(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	n := w.Nodes["b"]
	w.Build("test")
	n.AppliesLog = false
	w.Nodes["a"].Down = true
	w.Elect("")
	token := []string{"Authorization", "Bearer " + n.Auth.Token(), "Accept"}
	resp := n.CallWithoutToken("GET", "/builds/1", "", append(token, "text/html,*/*")...).Want(503)
	wantPolicy(t, "a page without a leader", resp)
	wantText(t, "a page without a leader", resp.Body, []string{"<!doctype html>", "the cluster has no leader"}, nil)
	n.CallWithoutToken("GET", "/builds/1", "", append(token, "*/*")...).WantProblem(503, api.CodeNoLeader)
}
