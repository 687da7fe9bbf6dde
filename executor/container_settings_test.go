package executor_test

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/moby/moby/api/types/container"
	"github.com/moby/moby/api/types/system"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// recordingEngine forwards to the real engine, adds securityOptions to its info, and records
// the settings of the containers that are created, by role.
func recordingEngine(t *testing.T, securityOptions ...string) (host string, created func(role string) *container.HostConfig) {
	var mu sync.Mutex
	byRole := make(map[string]*container.HostConfig)
	host = engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/info"):
			response := httptest.NewRecorder()
			engine.ServeHTTP(response, r)
			var info system.Info
			if err := json.NewDecoder(response.Body).Decode(&info); err != nil {
				t.Error(err)
			}
			info.SecurityOptions = append(info.SecurityOptions, securityOptions...)
			respond(t, w, http.StatusOK, info)
			return
		case strings.HasSuffix(r.URL.Path, "/containers/create"):
			var body bytes.Buffer
			var request container.CreateRequest
			if err := json.NewDecoder(io.TeeReader(r.Body, &body)).Decode(&request); err != nil {
				t.Error(err)
			}
			r.Body = io.NopCloser(io.MultiReader(&body, r.Body))
			mu.Lock()
			byRole[request.Labels["narwhal.role"]] = request.HostConfig
			mu.Unlock()
		}
		engine.ServeHTTP(w, r)
	})
	return host, func(role string) *container.HostConfig {
		mu.Lock()
		defer mu.Unlock()
		return byRole[role]
	}
}

// TestContainerSettings runs a job with a service and a step image on an engine that reports SELinux.
func TestContainerSettings(t *testing.T) {
	t.Parallel()
	host, created := recordingEngine(t, "name=selinux")
	h := newDocker(t, func(c *executor.DockerConfig) { c.Host = host })
	task := h.task(t, "dd if=/dev/zero of=/dev/shm/frames bs=1M count=70", "true")
	task.Work.Spec.Steps[1].Image = deriveImage(t, "ENV MARK=another")
	task.Work.Spec.Services = []pipeline.Service{shellService("db", "sleep 60", nil)}
	expect(t, h.run(t, task), fsm.Passed, "", "")

	for _, role := range []string{"job", "satellite", "service"} {
		if got := created(role); got.ShmSize != task.Work.Spec.Resources.Memory || got.LogConfig.Config["compress"] != "false" {
			t.Errorf("%s: /dev/shm has %d bytes, log options are %v", role, got.ShmSize, got.LogConfig.Config)
		}
	}
	job, stepContainer := created("job"), created("satellite")
	for _, bind := range []string{task.Workspace + ":/narwhal/src:z", supervisor + ":/narwhal/bin/narwhal:ro,z"} {
		if !slices.Contains(job.Binds, bind) || !slices.Contains(stepContainer.Binds, bind) {
			t.Errorf("%s is missing from %v or %v", bind, job.Binds, stepContainer.Binds)
		}
	}
	if len(job.Mounts) > 0 {
		t.Errorf("unlabelled mounts: %v", job.Mounts)
	}
	level := slices.IndexFunc(job.SecurityOpt, func(option string) bool { return strings.HasPrefix(option, "label=level:s0:c") })
	if level < 0 || !slices.Contains(stepContainer.SecurityOpt, job.SecurityOpt[level]) {
		t.Errorf("security options: job %v, step container %v; want the same level", job.SecurityOpt, stepContainer.SecurityOpt)
	}
}

func TestSharedMemoryOfAWarmContainer(t *testing.T) {
	t.Parallel()
	h := newPrimedWarm(t, nil) // the warm container is modeled on a job with 256 MiB
	task := h.warmTask(t, `test $(df -k /dev/shm | awk 'NR==2 {print $2}') -ge 524288`)
	task.Work.Spec.Resources.Memory = 512 << 20
	h.warm = true
	expect(t, h.run(t, task), fsm.Passed, "", "")
}
