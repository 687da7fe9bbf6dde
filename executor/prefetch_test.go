package executor_test

import (
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/registrytest"
)

// TestPrefetch checks that the pull begins before Start, and that Start does not repeat it.
func TestPrefetch(t *testing.T) {
	r := registrytest.New(t, "")
	h := newDocker(t, func(c *executor.DockerConfig) { c.PullPolicy = executor.PullAlways })
	d := h.ex.(*executor.Docker)
	for image, want := range map[string]fsm.Status{r.Host + "/public/early:1": fsm.Passed, "127.0.0.1:1/no/such:image": fsm.Errored} {
		task := h.task(t, "echo ran")
		task.Work.Spec.Image = image
		stop := d.Prefetch(t.Context(), task)
		if want == fsm.Passed {
			awaitLayer(t, r)
			r.Release()
		}
		o := h.run(t, task)
		stop()
		if log := systemLog(t, task); o.Status != want || strings.Count(log, "pulling image") != 1 {
			t.Errorf("%s: %+v\n%s", image, o, log)
		}
	}
}

// TestAbandonedPullIsEvicted stops the only attempt that waits for a pull. The image must still get a record.
func TestAbandonedPullIsEvicted(t *testing.T) {
	r, h := registrytest.New(t, ""), newDocker(t)
	d, task := h.ex.(*executor.Docker), h.task(t, "true")
	task.Work.Spec.Image = r.Host + "/public/abandoned:1"
	stop := d.Prefetch(t.Context(), task)
	awaitLayer(t, r)
	stop()
	r.Release()
	for deadline := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		_, evictable, err := d.NextImage(t.Context())
		if evictable {
			break
		}
		if err != nil || time.Now().After(deadline) {
			t.Fatalf("the image cannot be evicted: %v", err)
		}
	}
}
