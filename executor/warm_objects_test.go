package executor_test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

// TestWarmContainerServesAnyRepository checks that a job gets the warm container that another repository's job has
// caused, and that it can read only its own objects. The mirror is created after the claim, as in a first build.
func TestWarmContainerServesAnyRepository(t *testing.T) {
	t.Parallel()
	data := mountableDir(t)
	h := newDocker(t, func(c *executor.DockerConfig) { c.Dir, c.Warm, c.WarmDir = data, 1, filepath.Join(data, "warm") })
	mirrors := filepath.Join(data, "mirrors")
	for i, repo := range []string{"first", "second"} {
		objects := filepath.Join(mirrors, repo, "objects")
		task := h.task(t, "find "+mirrors+" -type f | sort | xargs cat",
			"cd "+objects+"; ! { echo changed >> pack/a || touch pack/new || rm pack/a || chmod 0 pack/a; } 2>/dev/null")
		task.ObjectsDir = objects
		if h.warm = i > 0; h.warm {
			if err := os.RemoveAll(task.Dir); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(h.prepare(t, task))
		}
		for _, name := range []string{"pack/a", "shallow/objects/pack/b", "../config"} {
			path := filepath.Join(objects, name)
			text := []byte(repo + " " + name + "\n")
			err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, text, 0o644))
			if err != nil {
				t.Fatal(err)
			}
		}
		expect(t, h.run(t, task), fsm.Passed, "", "")
		if got, want := stepOutput(t, task), repo+" pack/a\n"+repo+" shallow/objects/pack/b\n"; got != want {
			t.Errorf("the job can read %q, want %q", got, want)
		}
	}
}
