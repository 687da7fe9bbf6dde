package api_test

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/codepr/narwhal/access"
	"github.com/codepr/narwhal/api"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/apitest"
)

// On shutdown, streams end, a request in progress completes, and Run returns.
func TestRunShutsDownGracefully(t *testing.T) {
	w := newWorld(t, nil, "a")
	w.Build()
	n := w.Nodes["a"]
	slow, release := make(chan struct{}), make(chan struct{})
	deps := n.Deps()
	deps.Hooks = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		close(slow)
		<-release
		w.WriteHeader(http.StatusAccepted)
	})
	server, err := api.New(api.Config{URL: "http://x", Check: func(fsm.Commit) error { return nil }}, deps, discard())
	if err != nil {
		t.Fatal(err)
	}
	var listeners [2]net.Listener
	for i := range listeners {
		if listeners[i], err = net.Listen("tcp", "127.0.0.1:0"); err != nil {
			t.Fatal(err)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var work sync.WaitGroup
	var runErr error
	work.Go(func() { runErr = server.Run(ctx, listeners[0], listeners[1]) })
	base := "http://" + listeners[0].Addr().String()
	get, err := http.NewRequestWithContext(t.Context(), "GET", base+"/api/v1/builds/1/events", nil)
	if err != nil {
		t.Fatal(err)
	}
	get.Header.Set("Authorization", "Bearer "+n.Auth.Token())
	stream, err := apitest.Client.Do(get)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stream.Body.Close() }()
	status := 0
	work.Go(func() {
		post, err := http.NewRequestWithContext(context.WithoutCancel(ctx), "POST", base+"/commit", strings.NewReader("x"))
		if err != nil {
			t.Error(err)
			return
		}
		resp, err := apitest.Client.Do(post)
		if err != nil {
			t.Error(err)
			return
		}
		_ = resp.Body.Close()
		status = resp.StatusCode
	})
	<-slow
	start := time.Now()
	cancel()
	if err := discardBody(stream); err != nil {
		t.Errorf("the stream was aborted instead of ended: %v", err)
	}
	close(release)
	work.Wait()
	if took := time.Since(start); runErr != nil || status != http.StatusAccepted || took >= 5*time.Second {
		t.Errorf("Run returned %v after %s; the request in progress got status %d", runErr, took, status)
	}
	if _, err := net.DialTimeout("tcp", listeners[1].Addr().String(), time.Second); err == nil {
		t.Error("the cluster port still accepts connections")
	}
}

// A panic fails only its request, and its value is not sent to the client.
func TestPanicIsRecovered(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	deps := n.Deps()
	deps.Hooks = http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("hunter2") })
	server, err := api.New(api.Config{URL: "http://x", Check: func(fsm.Commit) error { return nil }}, deps, discard())
	if err != nil {
		t.Fatal(err)
	}
	resp := serveMethod(server.Handler(), "POST", "/commit", "")
	body := make([]byte, 1000)
	length, _ := resp.Body.Read(body)
	if text := string(body[:length]); resp.StatusCode != 500 || !strings.Contains(text, api.CodeInternal) ||
		strings.Contains(text, "hunter2") {
		t.Errorf("got %d %s", resp.StatusCode, text)
	}
}

// Measure sees each client request once, including denied requests and panics. It does not see the internal calls of
// pages.
func TestMeasure(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	deps := n.Deps()
	var seen []string
	deps.Measure = func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			rec := httptest.NewRecorder()
			next.ServeHTTP(rec, r)
			seen = append(seen, fmt.Sprint(r.Pattern, " ", rec.Code))
		})
	}
	var server *api.Server
	deps.Hooks = http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/commit" {
			panic("a bug")
		}
		r.Header.Set("Authorization", "Bearer "+n.Auth.Token())
		if _, err := server.Do(r, api.Call{Method: "GET", Path: "/api/v1/builds"}, &struct{}{}); err != nil {
			t.Error(err)
		}
	})
	var err error
	if server, err = api.New(api.Config{URL: "http://x", Check: func(fsm.Commit) error { return nil }}, deps,
		discard()); err != nil {
		t.Fatal(err)
	}
	serve(server.Handler(), "/api/v1/builds/7", "")
	serveMethod(server.Handler(), "POST", "/commit", "")
	serveMethod(server.Handler(), "POST", "/hooks/github", "")
	if want := []string{"GET /api/v1/builds/{id} 401", "POST /commit 500",
		"POST /hooks/github 200"}; !slices.Equal(seen, want) {
		t.Errorf("measured %q, want %q", seen, want)
	}
}

func TestConfigIsChecked(t *testing.T) {
	n := newWorld(t, nil, "a").Nodes["a"]
	good := api.Config{URL: "http://x:1", Check: func(fsm.Commit) error { return nil }}
	deps := n.Deps()
	if _, err := api.New(good, deps, discard()); err != nil {
		t.Fatal(err)
	}
	for name, change := range map[string]func(*api.Config, *api.Deps){
		"no URL":             func(c *api.Config, _ *api.Deps) { c.URL = "" },
		"URL without scheme": func(c *api.Config, _ *api.Deps) { c.URL = "host:9797" },
		"no Check":           func(c *api.Config, _ *api.Deps) { c.Check = nil },
		"negative limit":     func(c *api.Config, _ *api.Deps) { c.BundleLimit = -1 },
		"no Auth":            func(_ *api.Config, d *api.Deps) { d.Auth = nil },
	} {
		c, d := good, deps
		change(&c, &d)
		if _, err := api.New(c, d, discard()); err == nil {
			t.Errorf("%s: New succeeded", name)
		}
	}
	if _, err := access.NewAuth([]byte("short"), time.Now); err == nil {
		t.Error("NewAuth accepted a short secret")
	}
}
