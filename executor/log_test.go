package executor_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/joblog"
	"github.com/codepr/narwhal/supervise"
)

// TestOversizedLogIsTruncated has a job bypass the output limit by writing to its log file directly. The file must
// be truncated to the limit afterwards.
func TestOversizedLogIsTruncated(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	for name, newHarness := range map[string]func(*testing.T) (h *harness, log string){
		"process": func(t *testing.T) (*harness, string) {
			return newProcess(t, func(c *executor.ProcessConfig) { c.LogLimit = limit }), "../log"
		},
		"docker": func(t *testing.T) (*harness, string) {
			return newDocker(t, func(c *executor.DockerConfig) { c.LogLimit = limit }), "/narwhal/job/log"
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h, log := newHarness(t)
			task := h.task(t, "echo first", "dd if=/dev/zero of="+log+" bs=1024k count=4 seek=1 conv=notrunc 2>/dev/null")
			o := h.run(t, task)
			expect(t, o, fsm.Passed, "", "")
			path := filepath.Join(task.Dir, supervise.LogFile)
			info, err := os.Stat(path)
			if err != nil || info.Size() > limit+joblog.Slack {
				t.Fatalf("the log has %d bytes, %v", info.Size(), err)
			}
			if o.LogBytes != info.Size() {
				t.Errorf("LogBytes = %d, but the log has %d bytes", o.LogBytes, info.Size())
			}
			lines, err := joblog.Read(path, 0, 0)
			if err != nil || !strings.Contains(lines[len(lines)-1].Text, "limit of 1 MiB") || !strings.Contains(stepOutput(t, task), "first\n") {
				t.Errorf("the log lacks the first line or the limit notice: %d lines, %v", len(lines), err)
			}
		})
	}
}

// TestOversizedLogOfLostJobIsTruncated checks that Adopt truncates the log of a job that never reached its normal
// end.
func TestOversizedLogOfLostJobIsTruncated(t *testing.T) {
	t.Parallel()
	const limit = 1 << 20
	h := newProcess(t, func(c *executor.ProcessConfig) { c.LogLimit = limit })
	// Wait for "up" to reach the log before extending the file. Otherwise it would land beyond the part that is
	// read.
	task := h.task(t, "echo up; until grep -q 'up$' ../log; do sleep 0.05; done; dd if=/dev/zero of=../log bs=1024k count=4 seek=1 conv=notrunc 2>/dev/null; touch ../long; sleep 600")
	h.beforeKill = func() { waitForFile(t, filepath.Join(task.Dir, "long")) }
	h.startInKilledProcess(t, task)
	if _, err := h.ex.Adopt(t.Context(), task); err == nil {
		t.Fatal("Adopt succeeded, want an error")
	}
	if info, err := os.Stat(filepath.Join(task.Dir, supervise.LogFile)); err != nil || info.Size() > limit+joblog.Slack {
		t.Errorf("the log has %d bytes, %v", info.Size(), err)
	}
}
