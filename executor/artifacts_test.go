package executor_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/archive"
	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// TestArchivesThroughSymlink checks that a link out of the workspace is followed only in a container.
func TestArchivesThroughSymlink(t *testing.T) {
	t.Parallel()
	store := t.TempDir() // the container has its own directory at this path
	newLinkTask := func(h *harness) executor.Task {
		task := h.task(t, "mkdir -p "+store+"; echo built > "+store+"/app; ln -s "+store+" out")
		task.Work.Spec.Artifacts = &pipeline.Artifacts{Paths: []string{"out/"}, JUnit: []string{"out/a*"}}
		task.Caches = []executor.Cache{{Name: "cache", Key: "k", Paths: []string{"out/app"}, File: "cache"}}
		return task
	}
	h := newDocker(t)
	task := newLinkTask(h)
	expect(t, h.run(t, task), fsm.Passed, "", "")
	for _, name := range []string{executor.ArtifactsFile, executor.JUnitFile, "cache"} {
		file, err := os.Open(filepath.Join(task.Dir, executor.OutDir, name))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if sum, err := archive.List(t.Context(), file, archive.Limits{}); err != nil || sum.Bytes != int64(len("built\n")) {
			t.Errorf("%s: %+v, %v", name, sum, err)
		}
	}
	h = newProcess(t)
	expect(t, h.run(t, newLinkTask(h)), fsm.Errored, fsm.CauseConfig, "out is a symbolic link that leads out of the workspace")
}
