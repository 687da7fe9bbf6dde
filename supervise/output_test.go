package supervise_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/supervise"
)

// TestHugeOutput checks that memory use and log size stay bounded for gigabytes of output: with and without line
// breaks, and from a step container.
func TestHugeOutput(t *testing.T) {
	needs.Time(t)
	j := newJob(t, "yes 0123456789012345678901234567890123456789 | head -c 1000000000", "head -c 1000000000 /dev/zero", "head -c 300000000 /dev/zero", "echo later")
	child := j.startStepContainer()
	j.task.Steps[2].Satellite = "sat"
	j.task.LogLimit = 8 << 20
	var before, after runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&before)
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	runtime.ReadMemStats(&after)
	if grown := int64(after.Sys) - int64(before.Sys); grown > 30<<20 {
		t.Errorf("memory use grew by %d MiB", grown>>20)
	}
	info, err := os.Stat(j.log())
	if err != nil || info.Size() > j.task.LogLimit+1000 {
		t.Errorf("the log has %d bytes, %v", info.Size(), err)
	}
	lines, err := joblog.Read(j.log(), 0, 0)
	if err != nil || !strings.Contains(lines[len(lines)-1].Text, "limit of 8 MiB") {
		t.Errorf("the last line is %+v, %v", lines[len(lines)-1], err)
	}
	expectCleanExit(t, child)
}

// TestOutputWithoutLineBreaks checks that a very long line is split instead of buffered, and is still masked.
func TestOutputWithoutLineBreaks(t *testing.T) {
	j := newJob(t, "head -c 3000000 /dev/zero | tr '\\0' x", "head -c 3000000 /dev/zero | tr '\\0' y")
	j.task.Steps[1].Parallel = true
	j.task.SecretValues = map[string]string{"A": "yyyyyyyy"}
	expect(t, j.run(t.Context()), fsm.Passed, "", 0, "")
	lines, err := joblog.Read(j.log(), 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	var xs, ys, stars int
	for _, l := range lines {
		switch l.Step {
		case 0:
			xs += strings.Count(l.Text, "x")
		case 1:
			ys += strings.Count(l.Text, "y")
			stars += strings.Count(l.Text, "***")
		}
	}
	if xs != 3_000_000 || ys != 0 || stars != 1 {
		t.Errorf("got %d x, %d y and %d masks, want 3000000, 0 and 1", xs, ys, stars)
	}
}

func TestOutcomeCountsOutputLostToAFullDisk(t *testing.T) {
	dir := t.TempDir()
	task := supervise.Task{
		Dir: dir, Env: []string{"PATH=/usr/bin:/bin"},
		Steps: []supervise.Step{{Name: "s", Command: []string{"seq 1000; exit 1"}}},
	}
	o, err := supervise.Run(t.Context(), task, "/dev/full", filepath.Join(dir, supervise.JournalFile))
	if err != nil || o.Status != fsm.Failed || o.LogUnwritten < 1000 {
		t.Errorf("the outcome is %+v; error: %v", o, err)
	}
}
