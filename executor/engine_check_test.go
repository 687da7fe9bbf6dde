package executor_test

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/moby/moby/api/types/system"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/internal/testing/needs"
)

func TestCheckEngineFindsInvisibleMounts(t *testing.T) {
	t.Parallel()
	needs.Docker(t)
	dir := t.TempDir()
	if warnings, err := executor.CheckEngine(t.Context(), "", supervisor, dir); warnings != 0 || err != nil {
		t.Errorf("got %q, %v", warnings.Texts(), err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("leftover files: %v, %v", left, err)
	}
	missing := filepath.Join(dir, "narwhal")
	if _, err := executor.CheckEngine(t.Context(), "", missing, dir); err == nil || !strings.Contains(err.Error(), missing) {
		t.Errorf("CheckEngine with a missing binary: error = %v, want it to name the path", err)
	}
}

func TestCheckEngineWarnings(t *testing.T) {
	t.Parallel()
	const noLimits = executor.NoMemoryLimit | executor.NoCPULimit | executor.NoProcessLimit
	for i, c := range []struct {
		podman bool
		change func(*system.Info)
		want   executor.EngineWarnings
	}{
		{false, func(*system.Info) {}, 0},
		{false, func(i *system.Info) { i.MemoryLimit = false }, executor.NoMemoryLimit},
		{false, func(i *system.Info) { i.CPUCfsQuota = false }, executor.NoCPULimit},
		{false, func(i *system.Info) { i.PidsLimit = false }, executor.NoProcessLimit},
		{false, func(i *system.Info) { i.CgroupDriver = "none" }, noLimits},
		{true, func(*system.Info) {}, executor.NoIsolationPodman},
	} {
		info := system.Info{MemoryLimit: true, CPUCfsQuota: true, CPUCfsPeriod: true, PidsLimit: true}
		c.change(&info)
		host := engineProxy(t, func(w http.ResponseWriter, r *http.Request, _ http.Handler) {
			switch filepath.Base(r.URL.Path) {
			case "_ping":
				if c.podman {
					w.Header().Set(podmanHeader, "4.3.1")
				}
			case "info":
				respond(t, w, http.StatusOK, info)
			default:
				respondError(t, w, http.StatusNotFound, "no such image")
			}
		})
		if got, err := executor.CheckEngine(t.Context(), host, supervisor, t.TempDir()); got != c.want || err != nil {
			t.Errorf("case %d: got %q, %v; want %q", i, got.Texts(), err, c.want.Texts())
		}
	}
}
