package client_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/api/client"
	"github.com/codepr/narwhal/fsm"
)

const token = "nwa_secret"

// fakeNode starts a server with the given handler and returns its URL.
func fakeNode(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	s := httptest.NewServer(h)
	t.Cleanup(s.Close)
	return s.URL
}

func newClient(t *testing.T, addrs ...string) *client.Client {
	t.Helper()
	c, err := client.New(client.Config{Addrs: addrs, Token: token, Patience: 10 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func writeProblem(w http.ResponseWriter, status int, code string) {
	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(api.Problem{Title: "t", Status: status, Code: code, Detail: "test problem"})
}

func TestAddresses(t *testing.T) {
	for _, good := range []string{"127.0.0.1:9797", "http://host", "https://host:1/under/"} {
		if _, err := client.New(client.Config{Addrs: []string{good}}); err != nil {
			t.Errorf("%s: %v", good, err)
		}
	}
	for _, bad := range []string{"", "ftp://host", "http://", "http://u:p@host", "http://host/?q=1", "http://%zz"} {
		if _, err := client.New(client.Config{Addrs: []string{bad}}); err == nil {
			t.Errorf("invalid address %q was accepted", bad)
		}
	}
	if _, err := client.New(client.Config{}); err == nil {
		t.Error("an empty address list was accepted")
	}
}

func TestRedirectToLeaderKeepsToken(t *testing.T) {
	var got http.Header
	var body string
	leader := fakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		text, _ := io.ReadAll(r.Body)
		got, body = r.Header, string(text)
		w.WriteHeader(http.StatusCreated)
		fmt.Fprint(w, `{"id":7}`)
	})
	host := strings.TrimPrefix(leader, "http://")
	follower := fakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(api.HeaderLeader, host)
		w.Header().Set("Location", leader+r.URL.Path)
		w.WriteHeader(http.StatusTemporaryRedirect)
	})
	b, err := newClient(t, follower).CreateBuild(t.Context(), api.NewBuild{Repo: "acme/api"}, "key")
	if err != nil || b.ID != 7 {
		t.Fatalf("build %+v, %v", b, err)
	}
	if got.Get("Authorization") != "Bearer "+token || got.Get("Idempotency-Key") != "key" ||
		!strings.Contains(body, "acme/api") {
		t.Errorf("the leader received headers %v and body %s", got, body)
	}
}

// The token must not follow a redirect whose target is not the leader named in the response.
func TestOtherRedirectsAreNotFollowed(t *testing.T) {
	var requests atomic.Int32
	otherHost := fakeNode(t, func(http.ResponseWriter, *http.Request) { requests.Add(1) })
	for name, header := range map[string]map[string]string{
		"no leader named":        {},
		"different leader named": {api.HeaderLeader: "127.0.0.1:1"},
		"user info in the URL": {
			api.HeaderLeader: "host",
			"Location":       strings.Replace(otherHost, "http://", "http://host@", 1),
		},
	} {
		t.Run(name, func(t *testing.T) {
			node := fakeNode(t, func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Location", otherHost)
				for key, value := range header {
					w.Header().Set(key, value)
				}
				w.WriteHeader(http.StatusTemporaryRedirect)
			})
			if _, err := newClient(t, node).Status(t.Context()); err == nil {
				t.Error("the redirect was followed")
			}
		})
	}
	for _, status := range []int{301, 302, 303, 308} {
		node := fakeNode(t, func(w http.ResponseWriter, r *http.Request) { http.Redirect(w, r, otherHost, status) })
		if _, err := newClient(t, node).Status(t.Context()); err == nil {
			t.Errorf("a %d redirect was followed", status)
		}
	}
	if requests.Load() != 0 {
		t.Errorf("the other host received %d requests, want 0", requests.Load())
	}
}

func TestFailoverToNextAddress(t *testing.T) {
	node := fakeNode(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"node":"b"}`) })
	closed := httptest.NewServer(nil)
	closed.Close()
	s, err := newClient(t, closed.URL, node).Status(t.Context())
	if err != nil || s.Node != "b" {
		t.Errorf("status %+v, %v", s, err)
	}
	if _, err := newClient(t, closed.URL).Status(t.Context()); !errors.Is(err, client.ErrUnreachable) {
		t.Errorf("no reachable node: got %v, want ErrUnreachable", err)
	}
	// A broken connection may have delivered the request. Sending Leave again would remove a second node.
	var requests atomic.Int32
	breaks := fakeNode(t, func(http.ResponseWriter, *http.Request) {
		requests.Add(1)
		panic(http.ErrAbortHandler)
	})
	other := fakeNode(t, func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		fmt.Fprint(w, `{"left":true}`)
	})
	if _, err := newClient(t, breaks, other).Leave(t.Context()); err == nil || requests.Load() != 1 {
		t.Errorf("Leave reached %d nodes with error %v, want 1 node and an error", requests.Load(), err)
	}
	requests.Store(0)
	if _, err := newClient(t, closed.URL, other).Leave(t.Context()); err != nil || requests.Load() != 1 {
		t.Errorf("Leave was not sent to the next node after a dial error: %v", err)
	}
	requests.Store(0)
	if _, err := newClient(t, breaks, other).RetryBuild(t.Context(), 1, "key"); err != nil || requests.Load() != 2 {
		t.Errorf("a request with an idempotency key was not retried: %v", err)
	}
	cutOff := fakeNode(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
		fmt.Fprint(w, `{"status":503,"code":"no_leader","detail":"no leader"}`)
	})
	if s, err := newClient(t, cutOff, node).Status(t.Context()); err != nil || s.Node != "b" {
		t.Errorf("no failover from a partitioned node: status %+v, error %v", s, err)
	}
}

// TestUnresponsiveNode uses a node that accepts connections but never responds.
func TestUnresponsiveNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		respond := func(req *http.Request) (*http.Response, error) {
			if req.URL.Host == "frozen" {
				<-req.Context().Done()
				return nil, context.Cause(req.Context())
			}
			return &http.Response{
				StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"node":"b"}`)), Request: req,
			}, nil
		}
		c, err := client.New(client.Config{Addrs: []string{"frozen", "other"}, Transport: roundTrip(respond)})
		if err != nil {
			t.Fatal(err)
		}
		if s, err := c.Status(t.Context()); err != nil || s.Node != "b" {
			t.Errorf("status %+v, %v", s, err)
		}
		// Leave may take as long as the node's jobs, so it must not time out and remove another node.
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		if _, err := c.Leave(ctx); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Leave returned %v, want DeadlineExceeded", err)
		}
	})
}

func TestErrorResponses(t *testing.T) {
	node := fakeNode(t, func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnprocessableEntity)
		fmt.Fprint(w, `{"status":422,"code":"invalid","detail":"it is wrong","errors":[{"location":"body.sha","message":"too short"}]}`)
	})
	_, err := newClient(t, node).Build(t.Context(), 1)
	var p *api.Problem
	if !errors.As(err, &p) || p.Code != api.CodeInvalid || p.Status != 422 ||
		p.Error() != "it is wrong; body.sha: too short" {
		t.Errorf("got %v, want the problem with its details", err)
	}
	for name, h := range map[string]http.HandlerFunc{
		"proxy error page": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, "<html>nginx", http.StatusBadGateway)
		},
		"not JSON": func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>") },
	} {
		if _, err := newClient(t, fakeNode(t, h)).Build(t.Context(), 1); err == nil || errors.As(err, &p) && p.Status == 0 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestResponsesOfAProxyNameTheFix(t *testing.T) {
	for status, want := range map[int]string{
		http.StatusRequestEntityTooLarge: "client_max_body_size", http.StatusMovedPermanently: "use https://ci.example.com as",
	} {
		proxy := fakeNode(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Location", "https://ci.example.com"+r.URL.Path)
			http.Error(w, "<html>nginx", status)
		})

		if _, err := newClient(t, proxy).Build(t.Context(), 1); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("status %d: got %v, want %q", status, err, want)
		}
	}
}

// roundTrip is a transport without a network, for tests in virtual time.
type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func serve(r *http.Request, h http.HandlerFunc) *http.Response {
	w := httptest.NewRecorder()
	h(w, r)
	resp := w.Result()
	resp.Request = r
	return resp
}

// TestRetryTimeout uses a cluster that has no leader, either for five seconds or for longer than the timeout.
func TestRetryTimeout(t *testing.T) {
	for _, tt := range []struct {
		name    string
		without time.Duration
		call    func(context.Context, *client.Client) error
		want    time.Duration
		fails   bool
	}{
		{"read", 5 * time.Second, func(ctx context.Context, c *client.Client) error {
			_, err := c.Status(ctx)
			return err
		}, 5 * time.Second, false},
		{"write with a key", 5 * time.Second, func(ctx context.Context, c *client.Client) error {
			_, err := c.CancelBuild(ctx, 1)
			return err
		}, 5 * time.Second, false},
		{"no leader is elected", time.Hour, func(ctx context.Context, c *client.Client) error {
			_, err := c.Status(ctx)
			return err
		}, 15500 * time.Millisecond, true},
		{"write without a key", time.Hour, func(ctx context.Context, c *client.Client) error {
			_, err := c.Leave(ctx)
			return err
		}, 0, true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				c, err := client.New(client.Config{Addrs: []string{"http://a"},
					Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
						return serve(r, func(w http.ResponseWriter, _ *http.Request) {
							if time.Since(start) < tt.without {
								writeProblem(w, http.StatusServiceUnavailable, api.CodeNoLeader)
							} else {
								fmt.Fprint(w, `{}`)
							}
						}), nil
					})})
				if err != nil {
					t.Fatal(err)
				}
				err = tt.call(t.Context(), c)
				if took := time.Since(start); (err != nil) != tt.fails || took != tt.want {
					t.Errorf("returned %v after %s, want a return after %s", err, took, tt.want)
				}
			})
		})
	}
}

// TestFollowResumes interrupts a log stream twice.
func TestFollowResumes(t *testing.T) {
	event := func(n int) string {
		return fmt.Sprintf("id: 1/%d\nevent: line\ndata: {\"attempt\":1,\"text\":\"line %d\",\"offset\":%d}\n\n", n, n, n)
	}
	var resumed []string
	node := fakeNode(t, withoutPeers(func(w http.ResponseWriter, r *http.Request) {
		resumed = append(resumed, r.Header.Get("Last-Event-ID"))
		w.Header().Set("Content-Type", "text/event-stream")
		switch len(resumed) {
		case 1: // breaks in the middle of an event
			fmt.Fprint(w, event(1), event(2), event(3)[:20])
			_ = http.NewResponseController(w).Flush()
			panic(http.ErrAbortHandler)
		case 2: // closes cleanly, but before the "end" event
			fmt.Fprint(w, ": still here\n\n", event(3), "event: of_next_year\ndata: {}\n\n")
		case 3:
			writeProblem(w, http.StatusServiceUnavailable, api.CodeNodeUnreachable)
		default:
			fmt.Fprint(w, event(4), "event: end\ndata: {\"status\":\"passed\",\"attempt\":1}\n\n", event(5))
		}
	}))
	var lines []string
	var end *api.LogStatus
	err := newClient(t, node).FollowLog(t.Context(), fsm.JobID{Build: 1, Seq: 1}, 0, func(e client.LogEvent) error {
		if e.Line != nil {
			lines = append(lines, e.Line.Text)
		}
		if e.End != nil {
			end = e.End
		}
		return nil
	})
	if want := []string{"line 1", "line 2", "line 3", "line 4"}; err != nil || !slices.Equal(lines, want) ||
		end == nil || end.Status != fsm.Passed {
		t.Errorf("lines %q, end %+v, %v", lines, end, err)
	}
	if want := []string{"", "1/2", "1/3", "1/3"}; !slices.Equal(resumed, want) {
		t.Errorf("resumed at %q, want %q", resumed, want)
	}
}

// withoutPeers wraps a handler as a node that knows no other nodes.
func withoutPeers(next http.HandlerFunc) http.HandlerFunc { return withPeers(next) }

// withPeers wraps a handler as a node that reports the addresses of other nodes.
func withPeers(next http.HandlerFunc, others ...string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/api/v1/leader" {
			next(w, r)
			return
		}
		if err := json.NewEncoder(w).Encode(api.LeaderView{ID: "x", Others: others}); err != nil {
			panic(err) // the client disconnected
		}
	}
}

// TestFollowResumesOnDiscoveredNode stops the only node that the client was configured with.
func TestFollowResumesOnDiscoveredNode(t *testing.T) {
	var resumed string
	other := fakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		resumed = r.Header.Get("Last-Event-ID")
		fmt.Fprint(w, "id: 1/2\nevent: line\ndata: {\"attempt\":1,\"text\":\"two\",\"offset\":2}\n\n",
			"event: end\ndata: {\"status\":\"passed\"}\n\n")
	})
	otherURL, err := url.Parse(other)
	if err != nil {
		t.Fatal(err)
	}
	var first *httptest.Server
	first = httptest.NewServer(withPeers(func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "id: 1/1\nevent: line\ndata: {\"attempt\":1,\"text\":\"one\",\"offset\":1}\n\n")
		_ = http.NewResponseController(w).Flush()
		go first.Listener.Close()
		panic(http.ErrAbortHandler)
	}, otherURL.Host, "192.0.2.1:x"))
	defer first.Close()
	var lines []string
	err = newClient(t, first.URL).FollowLog(t.Context(), fsm.JobID{Build: 1, Seq: 1}, 0, func(e client.LogEvent) error {
		if e.Line != nil {
			lines = append(lines, e.Line.Text)
		}
		return nil
	})
	if err != nil || !slices.Equal(lines, []string{"one", "two"}) || resumed != "1/1" {
		t.Errorf("lines %q, resumed at %q: %v", lines, resumed, err)
	}
}

// TestFollowAbandonsIdleStream freezes a node in the middle of a stream. The connection stays open, but the
// keep-alives stop.
func TestFollowAbandonsIdleStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var node sync.WaitGroup
		defer node.Wait()
		freezes := func(r *http.Request) *http.Response {
			body, w := io.Pipe()
			node.Go(func() {
				fmt.Fprint(w, "id: 1/1\nevent: line\ndata: {\"text\":\"one\"}\n\n")
				for range 4 {
					time.Sleep(15 * time.Second)
					fmt.Fprint(w, ": still here\n\n")
				}
			})
			return &http.Response{StatusCode: http.StatusOK, Body: body, Request: r}
		}
		resumes := withoutPeers(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintf(w, "event: line\ndata: {\"text\":\"after %s\"}\n\nevent: end\ndata: {}\n\n",
				r.Header.Get("Last-Event-ID"))
		})
		c, err := client.New(client.Config{Addrs: []string{"a", "b"},
			Transport: roundTrip(func(r *http.Request) (*http.Response, error) {
				if r.URL.Host == "a" && strings.HasSuffix(r.URL.Path, "/stream") {
					return freezes(r), nil
				}
				return serve(r, resumes), nil
			})})
		if err != nil {
			t.Fatal(err)
		}
		var lines []string
		start := time.Now()
		err = c.FollowLog(t.Context(), fsm.JobID{Build: 1, Seq: 1}, 0, func(e client.LogEvent) error {
			if e.Line != nil {
				lines = append(lines, e.Line.Text)
			}
			return nil
		})
		if took := time.Since(start); err != nil || !slices.Equal(lines, []string{"one", "after 1/1"}) ||
			took != 105500*time.Millisecond {
			t.Errorf("lines %q after %s: %v", lines, took, err)
		}
	})
}

func TestFollowStopsOnFinalErrors(t *testing.T) {
	requests := 0
	node := fakeNode(t, withoutPeers(func(w http.ResponseWriter, _ *http.Request) {
		requests++
		fmt.Fprint(w, "event: build\ndata: {\"id\":1,\"status\":\"running\"}\n\n")
	}))
	errStop := errors.New("enough")
	err := newClient(t, node).FollowBuild(t.Context(), 1, func(api.Build) error { return errStop })
	if !errors.Is(err, errStop) || requests != 1 {
		t.Errorf("handler error: got %v after %d connections, want it after 1", err, requests)
	}
	ctx, cancel := context.WithCancel(t.Context())
	err = newClient(t, node).FollowBuild(ctx, 1, func(api.Build) error { cancel(); return nil })
	if !errors.Is(err, context.Canceled) {
		t.Errorf("canceled context: got %v", err)
	}
	notFound := fakeNode(t, func(w http.ResponseWriter, _ *http.Request) {
		writeProblem(w, http.StatusNotFound, api.CodeNotFound)
	})
	var p *api.Problem
	err = newClient(t, notFound).FollowBuild(t.Context(), 1, func(api.Build) error { return nil })
	if !errors.As(err, &p) || p.Code != api.CodeNotFound {
		t.Errorf("unknown build: got %v, want not found", err)
	}
}

// If the connection breaks in the middle of a log, ReadLog must return an error.
func TestReadLogTruncated(t *testing.T) {
	node := fakeNode(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "one\n")
		_ = http.NewResponseController(w).Flush()
		panic(http.ErrAbortHandler)
	})
	var out bytes.Buffer
	if err := newClient(t, node).ReadLog(t.Context(), fsm.JobID{Build: 1, Seq: 1}, 0, &out); err == nil {
		t.Errorf("no error for the truncated log %q", out.String())
	}
}

// A download reports its size if the node sent one, and fails if it is truncated.
func TestDownload(t *testing.T) {
	c := newClient(t, fakeNode(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/archive") {
			w.Header().Set("Content-Length", "9")
		}
		_, _ = io.WriteString(w, "six by")
		_ = http.NewResponseController(w).Flush() // flushing prevents an automatic Content-Length
	}))
	job := fsm.JobID{Build: 1, Seq: 1}
	all, err := c.Archive(t.Context(), job, 0)
	if err != nil || all.Size != 9 {
		t.Fatalf("size %d, error %v; want size 9", all.Size, err)
	}
	defer func() { _ = all.Close() }()
	if _, err := io.ReadAll(all); err == nil {
		t.Error("no error for a truncated download")
	}
	one, err := c.Artifact(t.Context(), job, 0, "x")
	if err != nil || one.Size != 0 {
		t.Fatalf("size %d, error %v; want size 0", one.Size, err)
	}
	defer func() { _ = one.Close() }()
	if text, err := io.ReadAll(one); err != nil || string(text) != "six by" {
		t.Errorf("read %q, error %v", text, err)
	}
}
