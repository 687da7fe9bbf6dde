package executor_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/moby/moby/client"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/job/detach"
)

// TestShutdownDuringStart stops narwhal after the engine has started a job's container, but before it has responded.
func TestShutdownDuringStart(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		cause, want error
		isLate      bool
	}{
		"response":    {cause: detach.ErrLeftRunning},
		"timeout":     {cause: detach.ErrLeftRunning, isLate: true},
		"stopped job": {cause: context.Canceled, isLate: true, want: executor.ErrGone},
	} {
		t.Run(name, func(t *testing.T) {
			ctx, cancel := context.WithCancelCause(t.Context())
			defer cancel(nil)

			host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
				if !strings.HasSuffix(r.URL.Path, "/start") {
					engine.ServeHTTP(w, r)
					return
				}

				response := httptest.NewRecorder()
				engine.ServeHTTP(response, r)
				cancel(tt.cause)
				if tt.isLate {
					<-r.Context().Done()
				}
				w.WriteHeader(response.Code)
			})
			h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
			stopping := h.restart(t)
			if tt.isLate && tt.want == nil {
				context.AfterFunc(ctx, func() { stopping.BeginShutdown(time.Second) })
			}

			task := h.task(t, "echo up; while [ ! -e go ]; do sleep 0.05; done")
			if _, err := stopping.Start(ctx, task); (err != nil) != tt.isLate {
				t.Errorf("Start error = %v", err)
			}

			run, err := h.ex.Adopt(t.Context(), task)
			if !errors.Is(err, tt.want) {
				t.Fatalf("Adopt error = %v, want %v", err, tt.want)
			}
			if err == nil {
				touch(t, filepath.Join(task.Workspace, "go"))
				expect(t, wait(t, run), fsm.Passed, "", "")
			}
		})
	}
}

// TestAdoptDuringRemoval adopts a container that never ran, and that the engine still lists although it is removing it.
func TestAdoptDuringRemoval(t *testing.T) {
	t.Parallel()
	var removed atomic.Pointer[string]
	c := engineClient(t)
	host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		if id := removed.Load(); id != nil && strings.Contains(r.URL.Path, *id) && removed.CompareAndSwap(id, nil) {
			if _, err := c.ContainerRemove(r.Context(), *id, client.ContainerRemoveOptions{}); err != nil {
				t.Error(err)
			}
		}
		engine.ServeHTTP(w, r)
	})

	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	task, name := createNotBegun(t, h, c, nil)
	created, err := c.ContainerInspect(t.Context(), name, client.ContainerInspectOptions{})
	if err != nil {
		t.Fatal(err)
	}

	removed.Store(&created.Container.ID)
	if _, err := h.ex.Adopt(t.Context(), task); !errors.Is(err, executor.ErrGone) {
		t.Errorf("Adopt error = %v, want ErrGone", err)
	}
}
