package executor_test

import (
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/container"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

const podmanHeader = "Libpod-Api-Version"

// Podman reads the text after a comma in a mount's path as further options. The proxy names the engine Podman, so that
// the gate also runs this test.
func TestVolumeOfImageCannotSetMountOptions(t *testing.T) {
	h := newDocker(t, func(c *executor.DockerConfig) {
		c.Host = engineProxy(t, func(w http.ResponseWriter, r *http.Request, engine http.Handler) {
			w.Header().Set(podmanHeader, "4.3.1")
			engine.ServeHTTP(w, r)
		})
	})
	hostDir := t.TempDir()
	touch(t, filepath.Join(hostDir, "of-the-host"))
	task := h.task(t, "ls /x")
	task.Work.Spec.Image = deriveImage(t, fmt.Sprintf(`VOLUME ["/x,type=bind,source=%s"]`, hostDir))
	expect(t, h.run(t, task), fsm.Errored, fsm.CauseConfig, "Podman cannot mount")
}

// clearDerivedSettings removes the settings that Podman adds to an inspected container, and rejects in a new one.
func clearDerivedSettings(host *container.HostConfig) {
	host.CPUPeriod, host.CPUQuota, host.Ulimits = 0, 0, nil
	host.SecurityOpt = slices.DeleteFunc(host.SecurityOpt, func(o string) bool { return strings.HasPrefix(o, "seccomp=/") })
}
