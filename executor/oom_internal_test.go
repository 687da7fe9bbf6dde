package executor

import (
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/moby/moby/api/types/container"

	"github.com/codepr/narwhal/link"
	"github.com/codepr/narwhal/pipeline"
)

func TestOOMKillThatTheEngineMissed(t *testing.T) {
	const limit = 64 << 20
	task := Task{Work: link.Work{Spec: &pipeline.Job{Resources: pipeline.Resources{Memory: limit}}}}
	for name, c := range map[string]struct {
		state container.State
		peak  int // 0 if the attempt has no cgroup
		want  bool
	}{
		"reported by the engine":   {container.State{OOMKilled: true, ExitCode: exitKilled}, 0, true},
		"killed at the limit":      {container.State{ExitCode: exitKilled}, limit, true},
		"killed below the limit":   {container.State{ExitCode: exitKilled}, limit / 2, false},
		"killed without a cgroup":  {container.State{ExitCode: exitKilled}, 0, false},
		"exited with a full cache": {container.State{ExitCode: 1}, limit, false},
	} {
		root := t.TempDir()
		d := &Docker{cgroups: cgroups{roots: map[string]string{"memory": root}}}
		if c.peak > 0 {
			dir := filepath.Join(root, d.attemptCgroup(task.Ref))
			if err := os.MkdirAll(dir, 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(filepath.Join(dir, "memory.max_usage_in_bytes"), []byte(strconv.Itoa(c.peak)), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		if got := d.oomKilled(task, &c.state); got != c.want {
			t.Errorf("%s: got %t, want %t", name, got, c.want)
		}
	}
}
