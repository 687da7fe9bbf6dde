package api_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// recordingClient is a Go client that records its requests.
type recordingClient struct {
	*client.Client
	mu    sync.Mutex
	calls map[string]bool // method and path
}

func newRecordingClient(t *testing.T, token string, at ...*apitest.Node) *recordingClient {
	t.Helper()
	c := &recordingClient{calls: map[string]bool{}}
	config := client.Config{Token: token, Transport: apitest.RoundTrip(func(r *http.Request) (*http.Response, error) {
		c.mu.Lock()
		c.calls[r.Method+" "+r.URL.Path] = true
		c.mu.Unlock()
		return http.DefaultTransport.RoundTrip(r)
	})}
	for _, n := range at {
		config.Addrs = append(config.Addrs, n.Public.URL)
	}
	var err error
	if c.Client, err = client.New(config); err != nil {
		t.Fatal(err)
	}
	return c
}

// TestClient calls the client's methods against the real API of a follower.
func TestClient(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	n := w.Nodes["b"]
	c := newRecordingClient(t, n.Auth.Token(), n)
	ctx := t.Context()
	ok := func(name string, good bool, err error) {
		t.Helper()
		if err != nil || !good {
			t.Errorf("%s: %v", name, err)
		}
	}
	key := client.NewKey()
	req := api.NewBuild{Repo: "acme/api", CloneURL: "https://example.org/acme/api.git", SHA: sha, Ref: "refs/heads/main"}
	b, err := c.CreateBuild(ctx, req, key)
	ok("create", b.ID == 1 && b.Repo == "acme/api", err)
	again, err := c.CreateBuild(ctx, req, key)
	ok("create again", again.ID == 1, err)
	b, err = c.RetryBuild(ctx, 1, client.NewKey())
	ok("retry", b.ID == 2 && b.RetryOf == 1, err)
	b, err = c.CancelBuild(ctx, 2)
	ok("cancel", b.Status == fsm.Canceled, err)
	b, err = c.Build(ctx, 2)
	ok("show", b.Status == fsm.Canceled && len(b.Jobs) == 1, err)
	page, err := c.Builds(ctx, client.Filter{Limit: 1, Repo: "acme/api", Branch: "main"})
	ok("list", len(page.Builds) == 1 && page.Builds[0].ID == 2 && page.Next == 2, err)
	page, err = c.Builds(ctx, client.Filter{Before: page.Next, Status: fsm.Queued})
	ok("next page", len(page.Builds) == 1 && page.Builds[0].ID == 1 && page.Next == 0, err)

	opened := 0
	pushed, err := c.Push(ctx, client.Push{
		Repo: "acme/api", SHA: sha, Ref: "refs/heads/x", Message: "try & see", Author: "otter", Key: client.NewKey(),
		Size: int64(len(bundle)),
		Open: func() (io.ReadCloser, error) { opened++; return io.NopCloser(strings.NewReader(bundle)), nil },
	})
	ok("push", pushed.Copies == 2 && pushed.Size == int64(len(bundle)) && pushed.Build.Message == "try & see" &&
		opened == 1, err)

	id := job(w.Build("test"), 1)
	explained, err := c.Why(ctx, id)
	ok("why", len(explained.Reasons) == 1, err)
	w.Assign(id, "a")
	w.Start(id)
	w.Nodes["a"].Logs.Write(t, id, 1, "one", "two")
	jobs, err := c.Jobs(ctx, client.Filter{Build: id.Build, Node: "host-a", Status: fsm.Running})
	ok("jobs", len(jobs.Jobs) == 1 && jobs.Jobs[0].ID == id, err)
	j, err := c.Job(ctx, id)
	ok("job", j.Name == "test" && j.Node == "a", err)
	var text bytes.Buffer
	err = c.ReadLog(ctx, id, 1, &text)
	ok("log", text.String() == "one\ntwo\n", err)
	text.Reset()
	err = c.ReadLogLines(ctx, id, 0, &text)
	ok("log lines", strings.Count(text.String(), `"text":"`) == 2, err)

	var lines []string
	err = c.FollowLog(ctx, id, 0, func(e client.LogEvent) error {
		switch {
		case e.Line != nil:
			lines = append(lines, e.Line.Text)
			if e.Line.Text == "two" {
				w.Nodes["a"].Logs.Write(t, id, 1, "three")
				w.Finish(id, fsm.Outcome{Status: fsm.Passed, LogBytes: 9})
			}
		case e.End != nil:
			lines = append(lines, "end "+string(e.End.Status))
		}
		return nil
	})
	ok("follow log", slices.Equal(lines, []string{"one", "two", "three", "end passed"}), err)
	var last api.Build
	err = c.FollowBuild(ctx, id.Build, func(b api.Build) error { last = b; return nil })
	ok("follow build", last.Status == fsm.Passed, err)

	nodes, err := c.Nodes(ctx)
	ok("nodes", len(nodes) == 3, err)
	drained, err := c.Drain(ctx, "host-c")
	ok("drain", drained.ID == "c" && drained.Drained, err)
	drained, err = c.Resume(ctx, "c")
	ok("resume", drained.ID == "c" && !drained.Drained, err)
	status, err := c.Status(ctx)
	ok("status", status.Node == "b" && status.Leader.ID == "a", err)
	left, err := c.Leave(ctx)
	ok("leave", left.Left && left.Node == "b" && n.Left && !w.Nodes["a"].Left, err)

	_, err = c.Build(ctx, 99)
	var p *api.Problem
	if !errors.As(err, &p) || p.Code != api.CodeNotFound || p.Status != 404 {
		t.Errorf("no such build: %v", err)
	}
	_, err = newRecordingClient(t, "nwa_wrong", n).Status(ctx)
	if !errors.As(err, &p) || p.Code != api.CodeUnauthorized || !strings.Contains(p.Detail, "unknown, revoked or expired") {
		t.Errorf("invalid token: %v", err)
	}
	c.checkDocumented(t, n)
}

// Empty inputs clear the original inputs, and nil inputs keep them.
func TestRetryWithoutInputs(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Build("test")
	c := newRecordingClient(t, w.Nodes["a"].Auth.Token(), w.Nodes["a"])
	id := fsm.BuildID(1)
	for i, want := range []string{"map[target:prod]", "map[target:prod]", "map[]"} {
		retry := api.Retry{Inputs: []map[string]string{{"target": "prod"}, nil, {}}[i]}
		b, err := c.RetryBuildWith(t.Context(), id, retry, client.NewKey())
		if err != nil || fmt.Sprint(b.Inputs) != want {
			t.Errorf("retry with inputs %#v has %v, want %s; error %v", retry.Inputs, b.Inputs, want, err)
		}
		id = b.ID
	}
}

// checkDocumented checks that every recorded request is in the OpenAPI document.
func (c *recordingClient) checkDocumented(t *testing.T, n *apitest.Node) {
	t.Helper()
	var known []*regexp.Regexp
	for path, ops := range readDocument(t, n).Paths {
		for method := range ops {
			pattern := fmt.Sprintf("^%s %s$", strings.ToUpper(method),
				regexp.MustCompile(`\\{[^}]*\\}`).ReplaceAllString(regexp.QuoteMeta(path), "[^/]+"))
			known = append(known, regexp.MustCompile(pattern))
		}
	}
	if len(c.calls) < 15 {
		t.Errorf("the client made only %d distinct calls", len(c.calls))
	}
	for call := range c.calls {
		if !slices.ContainsFunc(known, func(r *regexp.Regexp) bool { return r.MatchString(call) }) {
			t.Errorf("%s is not in the document", call)
		}
	}
}

// TestClientSurvivesLeaderFailure creates a build during a failover.
func TestClientSurvivesLeaderFailure(t *testing.T) {
	w := newWorld(t, nil, "a", "b", "c")
	c := newRecordingClient(t, w.Nodes["a"].Auth.Token(), w.Nodes["a"], w.Nodes["b"])
	w.Nodes["a"].Public.CloseClientConnections()
	w.Nodes["a"].Public.Close() // gossip still lists the node
	w.Nodes["b"].LeaderCalled = make(chan struct{}, 1)
	var electing sync.WaitGroup
	electing.Go(func() {
		<-w.Nodes["b"].LeaderCalled
		w.Elect("b")
	})
	b, err := c.CreateBuild(t.Context(),
		api.NewBuild{Repo: "acme/api", CloneURL: "https://example.org/a/b.git", SHA: sha, Ref: "refs/heads/main"},
		client.NewKey())
	electing.Wait()
	if err != nil || b.ID != 1 {
		t.Errorf("build %+v, %v", b, err)
	}
}
