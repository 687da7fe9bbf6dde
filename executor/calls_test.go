package executor_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// TestEngineIsNotCalledForSteps runs a job of one step and one of thirty: the engine is
// called as often for both.
func TestEngineIsNotCalledForSteps(t *testing.T) {
	t.Parallel()
	var calls atomic.Int64
	host := engineBehind(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		calls.Add(1)
		engine.ServeHTTP(w, r)
	})
	k := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	count := func(steps int) int64 {
		before := calls.Load()
		expect(t, k.run(t, k.task(t, slices.Repeat([]string{"true"}, steps)...)), fsm.Passed, "", "")
		return calls.Load() - before
	}
	count(1) // it looks up the image and the like
	if one, thirty := count(1), count(30); one == 0 || thirty > one+5 {
		t.Errorf("%d calls for one step, %d for thirty", one, thirty)
	}
}

// TestCanceledWhileItIsMade cancels a job whose container, or network, the engine is about to
// make: engines go on with what they were asked for, whoever has gone.
func TestCanceledWhileItIsMade(t *testing.T) {
	t.Parallel()
	for _, what := range []string{"containers", "networks"} {
		t.Run(what, func(t *testing.T) {
			asked, gone, made := make(chan struct{}), make(chan struct{}), make(chan struct{})
			host := engineBehind(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
				if !strings.HasSuffix(r.URL.Path, "/"+what+"/create") {
					engine.ServeHTTP(w, r)
					return
				}
				defer close(made) // there is but one: nothing more is asked for
				body, err := io.ReadAll(r.Body)
				if err != nil {
					t.Error(err)
				}
				close(asked)
				<-gone
				r.Body = io.NopCloser(bytes.NewReader(body))
				answer := httptest.NewRecorder() // which does not say that the client has gone
				engine.ServeHTTP(answer, r.WithContext(context.WithoutCancel(r.Context())))
				maps.Copy(w.Header(), answer.Header())
				w.WriteHeader(answer.Code)
				_, _ = w.Write(answer.Body.Bytes()) // nobody may be there
			})
			k := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
			task := k.task(t, "true")
			task.Work.Spec.Services = []pipeline.Service{{Name: "db", Image: busybox, Command: []string{"sleep", "60"}}}
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() {
				_, err := k.ex.Start(ctx, task)
				ended <- err
			}()
			<-asked
			cancel()
			var err error
			select { // who does not wait for the engine has ended now
			case err = <-ended:
				close(gone)
			case <-time.After(time.Second):
				close(gone)
				err = <-ended
			}
			if err == nil {
				t.Error("it has started")
			}
			<-made
			of := filters.NewArgs(filters.Arg("label", "narwhal.node="+string(k.node)), filters.Arg("label", "narwhal.job="+task.Ref.Job.String()))
			containers, err := api(t).ContainerList(t.Context(), container.ListOptions{All: true, Filters: of})
			if err != nil {
				t.Fatal(err)
			}
			networks, err := api(t).NetworkList(t.Context(), network.ListOptions{Filters: of})
			if err != nil {
				t.Fatal(err)
			}
			if len(containers)+len(networks) > 0 {
				t.Errorf("%d containers and %d networks are left", len(containers), len(networks))
			}
		})
	}
}

// TestEngineMiscounts has it refuse to remove a network on which there is nobody: the error
// has the way out, and jobs run on.
func TestEngineMiscounts(t *testing.T) {
	t.Parallel()
	var restarted atomic.Bool
	defer restarted.Store(true)
	host := engineBehind(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if !restarted.Load() && r.Method == http.MethodDelete && strings.Contains(r.URL.Path, "/networks/") {
			http.Error(w, "network has active endpoints", http.StatusForbidden)
			return
		}
		engine.ServeHTTP(w, r)
	})
	k := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	d := k.ex.(*executor.Docker)
	expect(t, k.run(t, k.task(t, "true")), fsm.Passed, "", "")
	if err := d.Sweep(t.Context(), func(fsm.AttemptRef) bool { return false }); err != nil {
		t.Fatal(err)
	}
	if err := d.RemoveNetwork(t.Context()); err == nil || !strings.Contains(err.Error(), "when it is restarted") {
		t.Errorf("the error is %v", err)
	}
	expect(t, k.run(t, k.task(t, "true")), fsm.Passed, "", "")
}

// engineBehind is the engine behind a proxy, which has serve deal with each call.
func engineBehind(t *testing.T, serve func(w http.ResponseWriter, r *http.Request, engine http.Handler)) (host string) {
	path := filepath.Join(t.TempDir(), "sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "docker"})
	proxy.FlushInterval = -1
	proxy.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", "/var/run/docker.sock")
	}}
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { serve(w, r, proxy) })}
	served := make(chan error, 1)
	go func() { served <- server.Serve(l) }()
	t.Cleanup(func() {
		if err := errors.Join(server.Close(), <-served); !errors.Is(err, http.ErrServerClosed) {
			t.Error(err)
		}
	})
	return "unix://" + path
}
