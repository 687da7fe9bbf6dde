package web_test

import (
	"fmt"
	"net/url"
	"regexp"
	"strings"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
	"github.com/codepr/narwhal/pipeline"
)

// buildWithNeeds creates a build whose plan has the given jobs, each written as "name" or "name:need,need".
func buildWithNeeds(w *apitest.World, jobs ...string) fsm.BuildID {
	w.T.Helper()
	id := w.Build()
	p := &pipeline.Pipeline{}
	for _, text := range jobs {
		name, needs, _ := strings.Cut(text, ":")
		spec := pipeline.Job{Name: name, Image: "alpine", Resources: pipeline.Resources{CPU: 100},
			Steps: []pipeline.Step{{Name: "step"}}}
		if needs != "" {
			spec.Needs = strings.Split(needs, ",")
		}
		spec.When.Manual = name == "deploy"
		p.Jobs = append(p.Jobs, spec)
	}
	w.Assign(job(id, 0), "a")
	w.Finish(job(id, 0), fsm.Outcome{Status: fsm.Passed, Plan: p})
	return id
}

var graphBoxes = regexp.MustCompile(`<a href="([^"]+)" class="node (\w+)"><title>([^<]*)</title>\s*<rect class="box" x="(\d+)" y="(\d+)"`)

// TestBuildPageDrawsJobs checks the layout of a diamond of jobs plus one independent job.
func TestBuildPageDrawsJobs(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	buildWithNeeds(w, "get", "lint:get", "unit:get", "ship:lint,unit", "docs")
	for _, nodeID := range []fsm.NodeID{"a", "b"} { // b must ask the leader, a, why jobs are waiting
		page := w.Nodes[nodeID].Call("GET", "/builds/1", "").Want(200)
		wantPolicy(t, "a build", page)
		var got []string
		for _, m := range graphBoxes.FindAllStringSubmatch(page.Body, -1) {
			got = append(got, strings.Join(m[1:], " "))
		}
		want := []string{
			"/jobs/1.1/log queued get: queued 4 4", "/jobs/1.5/log queued docs: queued 4 64",
			"/jobs/1.2/log blocked lint: blocked 248 4", "/jobs/1.3/log blocked unit: blocked 248 64",
			"/jobs/1.4/log blocked ship: blocked 492 4",
		}
		if strings.Join(got, "\n") != strings.Join(want, "\n") {
			t.Errorf("node %s: boxes:\n%s\nwant\n%s", nodeID, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if n := strings.Count(page.Body, `class="edge"`); n != 4 {
			t.Errorf("node %s: got %d edges, want 4", nodeID, n)
		}
		for _, text := range []string{"not enough CPU for 1.1", "Waiting for <strong>lint</strong>, <strong>unit</strong>", `data-events="/api/v1/builds/1/events"`} {
			if !strings.Contains(page.Body, text) {
				t.Errorf("node %s: page does not contain %q:\n%s", nodeID, text, page.Body)
			}
		}
	}
	w.Nodes["a"].Unreachable = true
	if page := w.Nodes["b"].Call("GET", "/builds/1", "").Want(200).Body; !strings.Contains(page,
		"Wait reason unavailable: leader node host-a (a) is unreachable") {
		t.Errorf("page does not report the unreachable leader: %s", page)
	}
}

// TestBuildPageExplainsQueuedJobs checks that the page explains as many jobs as one request allows, and shows the
// "narwhal why" command for the rest.
func TestBuildPageExplainsQueuedJobs(t *testing.T) {
	w := newWorld(t, nil, "a", "b")
	var jobs []string
	for i := range api.MaxExplained + 1 {
		jobs = append(jobs, fmt.Sprint("j", i))
	}
	w.Build(jobs...)
	page := w.Nodes["b"].Call("GET", "/builds/1", "").Want(200).Body
	if n := strings.Count(page, "not enough CPU for 1."); n != api.MaxExplained {
		t.Errorf("%d jobs are explained, want %d", n, api.MaxExplained)
	}
	wantText(t, "the last job", page, []string{"<code>narwhal why 1.101</code>"}, []string{"<code>narwhal why 1.100</code>"})
}

// TestForms submits the build page's forms on the leader and on a follower.
func TestForms(t *testing.T) {
	for _, nodeID := range []fsm.NodeID{"a", "b"} {
		t.Run("at "+string(nodeID), func(t *testing.T) {
			w := newWorld(t, nil, "a", "b")
			n := w.Nodes[nodeID]
			cookie := n.SignIn()
			buildWithNeeds(w, "test", "deploy")
			page := n.CallWithoutToken("GET", "/builds/1", "", "Cookie", cookie).Want(200).Body
			for _, form := range []string{`action="/builds/1/cancel"`, `action="/jobs/1.2/approve"`, `formaction="/jobs/1.2/reject"`} {
				if !strings.Contains(page, form) {
					t.Errorf("page does not contain %s", form)
				}
			}
			const fetchSite, sameOrigin = "Sec-Fetch-Site", "same-origin"
			for _, path := range []string{"/builds/1/cancel", "/builds/1/retry", "/jobs/1.2/approve", "/jobs/1.2/reject"} {
				n.PostForm(cookie, path, nil, fetchSite, "cross-site").Want(403)
				n.PostForm(cookie, path, nil).Want(403) // browsers always identify a form's origin
				n.PostForm("", path, nil, fetchSite, sameOrigin).Want(401)
			}
			location := n.PostForm(cookie, "/jobs/1.2/approve", nil, fetchSite, sameOrigin).Want(303).Header.Get("Location")
			if !strings.HasPrefix(location, "/jobs/1.2/log?index=") {
				t.Errorf("approval redirects to %q", location)
			}
			if page := n.CallWithoutToken("GET", location, "", "Cookie", cookie).Want(200).Body; !strings.Contains(page,
				"approved by admin") || strings.Contains(page, "/approve") {
				t.Errorf("page does not show the job as approved:\n%s", page)
			}
			if resp := n.PostForm(cookie, "/jobs/1.2/reject", nil, fetchSite, sameOrigin).Want(409); !strings.Contains(resp.Body,
				"is not awaiting approval") || !strings.Contains(resp.Body, "<!doctype html>") {
				t.Errorf("rejecting an approved job: %s", resp.Body)
			}
			n.PostForm(cookie, "/builds/1/cancel", nil, fetchSite, sameOrigin).Want(303)
			if b, _ := n.State().Build(1); b.Status != fsm.Canceled || b.CanceledBy == "" {
				t.Errorf("build status = %s, want canceled by a user", b.Status)
			}
			n.PostForm(cookie, "/builds/1/cancel", nil, fetchSite, sameOrigin).Want(303) // canceling again has no effect
			n.PostForm(cookie, "/builds/9/cancel", nil, fetchSite, sameOrigin).Want(404)
			key := regexp.MustCompile(`name="key" value="([^"]{16,})"`).FindStringSubmatch(n.CallWithoutToken("GET", "/builds/1", "", "Cookie", cookie).Want(200).Body)
			if key == nil {
				t.Fatal("retry form has no idempotency key")
			}
			for range 2 { // submitting the form twice creates one build
				location = n.PostForm(cookie, "/builds/1/retry", url.Values{"key": {key[1]}}, fetchSite, sameOrigin).Want(303).Header.Get("Location")
				if !strings.HasPrefix(location, "/builds/2?index=") {
					t.Errorf("retry redirects to %q, want build 2", location)
				}
			}
			// Retry only the failed jobs, which include the canceled job test.
			location = n.PostForm(cookie, "/builds/1/retry", url.Values{"key": {key[1] + "-failed"}, "failed": {"yes"}},
				fetchSite, sameOrigin).Want(303).Header.Get("Location")
			if page := n.CallWithoutToken("GET", location+"&job=3.0", "", "Cookie", cookie).Want(200).Body; !strings.Contains(page,
				`reused from <a href="/jobs/1.0/log">job 1.0</a>`) {
				t.Errorf("plan job was not reused:\n%s", page)
			}
		})
	}
}
