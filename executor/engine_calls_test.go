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
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/executor/internal/jobnet"
	"github.com/codepr/narwhal/executor/internal/label"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// TestEngineIsNotCalledForSteps checks that a job with thirty steps makes about as many engine calls as a job with
// one.
func TestEngineIsNotCalledForSteps(t *testing.T) {
	t.Parallel()
	var calls atomic.Int64
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		calls.Add(1)
		engine.ServeHTTP(w, r)
	})
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	count := func(steps int) int64 {
		before := calls.Load()
		expect(t, h.run(t, h.task(t, slices.Repeat([]string{"true"}, steps)...)), fsm.Passed, "", "")
		return calls.Load() - before
	}
	count(1) // the first job makes extra calls, such as the image lookup
	if one, thirty := count(1), count(30); one == 0 || thirty > one+5 {
		t.Errorf("%d calls for one step, %d for thirty", one, thirty)
	}
}

// TestCancelDuringCreate cancels a job while the engine is creating its container or network. An engine completes
// such a request even if the client disconnects, so the resource must still be removed.
func TestCancelDuringCreate(t *testing.T) {
	t.Parallel()
	for _, resource := range []string{"containers", "networks"} {
		t.Run(resource, func(t *testing.T) {
			requested, release, created := make(chan struct{}), make(chan struct{}), make(chan struct{})
			host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
				if !strings.HasSuffix(r.URL.Path, "/"+resource+"/create") {
					engine.ServeHTTP(w, r)
					return
				}
				defer close(created) // only one such request arrives
				body, err := io.ReadAll(r.Body)
				if err != nil {
					t.Error(err)
				}
				close(requested)
				<-release
				r.Body = io.NopCloser(bytes.NewReader(body))
				response := httptest.NewRecorder() // hides the client's disconnect from the proxy
				engine.ServeHTTP(response, r.WithContext(context.WithoutCancel(r.Context())))
				maps.Copy(w.Header(), response.Header())
				w.WriteHeader(response.Code)
				_, _ = w.Write(response.Body.Bytes()) // the client may be gone
			})
			h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
			task := h.task(t, "true")
			task.Work.Spec.Services = []pipeline.Service{{Name: "db", Image: busybox, Command: []string{"sleep", "60"}}}
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() {
				_, err := h.ex.Start(ctx, task)
				ended <- err
			}()
			<-requested
			cancel()
			var err error
			select { // a Start that does not wait for the engine returns at once
			case err = <-ended:
				close(release)
			case <-time.After(time.Second):
				close(release)
				err = <-ended
			}
			if err == nil {
				t.Error("Start succeeded although it was canceled")
			}
			<-created
			filter := make(client.Filters).Add("label", "narwhal.node="+string(h.node), "narwhal.job="+task.Ref.Job.String())
			containers, err := engineClient(t).ContainerList(t.Context(), client.ContainerListOptions{
				All: true, Filters: filter,
			})
			if err != nil {
				t.Fatal(err)
			}
			networks, err := engineClient(t).NetworkList(t.Context(), client.NetworkListOptions{Filters: filter})
			if err != nil {
				t.Fatal(err)
			}
			if len(containers.Items)+len(networks.Items) > 0 {
				t.Errorf("%d containers and %d networks were not removed", len(containers.Items), len(networks.Items))
			}
		})
	}
}

// TestStaleNetworkEndpoints makes the engine refuse to remove an unused network. The error must name the fix, and
// later jobs must still run.
func TestStaleNetworkEndpoints(t *testing.T) {
	t.Parallel()
	var restarted atomic.Bool
	defer restarted.Store(true)
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if !restarted.Load() && r.Method == http.MethodDelete && strings.Contains(r.URL.Path, "/networks/") {
			http.Error(w, "network has active endpoints", http.StatusForbidden)
			return
		}
		engine.ServeHTTP(w, r)
	})
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	d := h.ex.(*executor.Docker)
	expect(t, h.run(t, h.task(t, "true")), fsm.Passed, "", "")
	if err := d.Sweep(t.Context(), func(fsm.AttemptRef) bool { return false }); err != nil {
		t.Fatal(err)
	}
	errs := splitErrors(d.RemoveNetwork(t.Context()))
	if len(errs) != 1 || !errors.Is(errs[0], jobnet.ErrStaleEndpoints) || !strings.Contains(errs[0].Error(), "restart the engine") {
		t.Errorf("RemoveNetwork errors = %v, want advice to restart the engine", errs)
	}

	// The same refusal is another error while a container is on the network.
	task := h.task(t, "echo up; while [ ! -e go ]; do sleep 0.05; done")
	run := h.start(t, task)
	waitForLine(t, task, "up")
	scope := label.Scope{Cluster: cluster, Node: h.node}
	nets := jobnet.New(jobnet.Config{API: engineClient(t), Scope: scope, Pool: executor.DefaultPool})
	if err := nets.RemoveShared(t.Context()); err == nil || errors.Is(err, jobnet.ErrStaleEndpoints) {
		t.Errorf("removal of a network in use: error = %v, want the engine's refusal", err)
	}
	must(t, os.WriteFile(filepath.Join(task.Workspace, "go"), nil, 0o644))
	expect(t, wait(t, run), fsm.Passed, "", "")
}

// The events only shorten the wait for a service. Podman sometimes ends their stream.
func TestServiceIsAwaitedWithoutEvents(t *testing.T) {
	t.Parallel()
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if !strings.HasSuffix(r.URL.Path, "/events") {
			engine.ServeHTTP(w, r)
		}
	})
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	task := h.task(t, "true")
	onSecondTry := []string{"sh", "-c", "test -e /tmp/tried || ! touch /tmp/tried"}
	task.Work.Spec.Services = []pipeline.Service{
		shellService("db", "sleep 600", &pipeline.Ready{Command: onSecondTry, Timeout: testTimeout}),
	}
	expect(t, h.run(t, task), fsm.Passed, "", "")
}

// TestJobStartsBesideItsServices holds each start call until the engine has received all three. The steps must still
// wait for the ready command.
func TestJobStartsBesideItsServices(t *testing.T) {
	t.Parallel()
	var starts atomic.Int64
	all := make(chan struct{})
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if strings.HasSuffix(r.URL.Path, "/start") {
			if starts.Add(1) == 3 {
				close(all)
			}
			select {
			case <-all:
			case <-time.After(time.Minute):
				t.Errorf("only %d containers were starting at once", starts.Load())
			}
		}
		engine.ServeHTTP(w, r)
	})
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	task := h.task(t, "echo not reached")
	task.Work.Spec.Services = []pipeline.Service{
		shellService("db", "sleep 600", &pipeline.Ready{Command: []string{"false"}, Timeout: 2 * time.Second}),
		shellService("cache", "sleep 600", nil),
	}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseFailure, "service db was not ready")
	if began, err := task.Began(); began || err != nil {
		t.Errorf("Began = %v, %v; want false", began, err)
	}
}

// The job's container could replace the directory before the engine has mounted it in the service.
func TestJobStartsAfterAServiceWithVolumes(t *testing.T) {
	t.Parallel()
	var starts atomic.Int64
	root := t.TempDir()
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if strings.HasSuffix(r.URL.Path, "/start") && strings.Contains(r.URL.Path, "/containers/") {
			starts.Add(1)
		}
		engine.ServeHTTP(w, r)
	})
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host, c.Allow = host, &pipeline.Allowlist{"volumes=" + root} })
	task := withVolumes(h.task(t, "echo not reached"), pipeline.Volume{Source: root, Target: "/cache"})
	db := shellService("db", "sleep 600", &pipeline.Ready{Command: []string{"false"}, Timeout: time.Second})
	db.Host = &pipeline.HostAccess{Volumes: []pipeline.Volume{{Source: root + "/db", Target: "/data"}}}
	task.Work.Spec.Services = []pipeline.Service{db}
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseFailure, "service db was not ready")
	if got := starts.Load(); got != 1 {
		t.Errorf("%d containers have started, want only the service", got)
	}
}

// engineProxy starts a proxy for the engine that passes each request to serve, and returns its address.
func engineProxy(t *testing.T, serve func(w http.ResponseWriter, r *http.Request, engine http.Handler)) (host string) {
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
