package executor_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

func respond(t *testing.T, w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	if err := json.NewEncoder(w).Encode(body); err != nil {
		t.Error(err)
	}
}

func respondError(t *testing.T, w http.ResponseWriter, status int, message string) {
	respond(t, w, status, map[string]string{"message": message})
}

func TestEngineRefusals(t *testing.T) {
	t.Parallel()
	const logging = "failed to initialize logging driver: compress cannot be true when max-file is less than 2"
	for i, c := range []struct {
		route     string
		status    int
		message   string
		cause     fsm.Cause
		permanent bool
	}{
		{"/start", 500, logging, fsm.CauseEngine, true},
		{"/start", 500, "unable to find user ci: no matching entries in passwd file", fsm.CauseConfig, false},
		{"/start", 500, "failed to create shim task: resource temporarily unavailable", fsm.CauseEngine, false},
		{"/containers/create", 403, "authorization denied by plugin opa", fsm.CauseEngine, true},
		{"/containers/create", 400, "bind source path does not exist: /data", fsm.CauseEngine, true},
		{"/networks/create", 500, "failed to set up IP tables", fsm.CauseEngine, false},
		{"/images/" + busybox + "/json", 500, "layer does not exist", fsm.CauseEngine, false},
		{"/images/create", 404, "manifest for acme/app:1 not found: manifest unknown", fsm.CauseImagePull, true},
		{"/images/create", 500, "unauthorized: authentication required", fsm.CauseImagePull, true},
		{"/images/create", 404, "no matching manifest for linux/arm64", fsm.CauseImagePull, false},
		{"/images/create", 500, "received unexpected HTTP status: 503", fsm.CauseImagePull, false},
	} {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
				if strings.HasSuffix(r.URL.Path, c.route) {
					respondError(t, w, c.status, c.message)
					return
				}
				engine.ServeHTTP(w, r)
			})
			h := newDocker(t, func(cfg *executor.DockerConfig) { cfg.Host = host })
			task := h.task(t, "true")
			if c.cause == fsm.CauseImagePull {
				task.Work.Spec.Image = unavailableImage
			}
			o := h.run(t, task)
			expect(t, o, fsm.Errored, c.cause, c.message)
			if o.Permanent != c.permanent {
				t.Errorf("%q: Permanent = %t", c.message, o.Permanent)
			}
		})
	}
}

func TestMissingImageIsPermanentWithoutOtherNodes(t *testing.T) {
	t.Parallel()
	for _, standalone := range []bool{false, true} {
		h := newDocker(t, func(c *executor.DockerConfig) { c.PullPolicy, c.Standalone = executor.PullNever, standalone })
		task := h.task(t, "true")
		task.Work.Spec.Image = unavailableImage
		if o := h.run(t, task); o.Cause != fsm.CauseImagePull || o.Permanent != standalone {
			t.Errorf("standalone %t: got %+v", standalone, o)
		}
	}
}
