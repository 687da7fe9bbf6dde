package supervise

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// lateLauncher returns from start only after the command has written to a FIFO, as a busy host may delay the
// supervisor.
type lateLauncher struct{ fifo string }

func (l lateLauncher) start(argv []string, attr *syscall.ProcAttr) (int, func() processExit, error) {
	pid, wait, err := directLauncher{}.start(argv, attr)
	if err == nil {
		_, err = os.ReadFile(l.fifo)
	}
	return pid, wait, err
}

// A process with the supervisor's OOM score could use most of the memory, and the kernel would still kill another
// step's shell first.
func TestFirstChildOfAStepHasLowerPriority(t *testing.T) {
	own, err := syscall.Getpriority(syscall.PRIO_PROCESS, 0)
	if err != nil {
		t.Fatal(err)
	}
	want := "900\n" + strconv.Itoa(min(20-own+5, 19))
	for name, entrypoint := range map[string][]string{"shell": nil, "entrypoint": {"env"}} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			l := lateLauncher{filepath.Join(dir, "forked")}
			if err := syscall.Mkfifo(l.fifo, 0o600); err != nil {
				t.Fatal(err)
			}
			// The supervisor records the process after it has lowered the priority.
			const command = `(: >forked; until grep -q '"pid"' journal; do sleep 0.01; done
				cat /proc/self/oom_score_adj; nice) >priority`
			task := Task{
				Dir: dir, Env: []string{"PATH=/usr/bin:/bin"}, Nice: 5, OOMScore: 900,
				Steps: []Step{{Name: "s", Entrypoint: entrypoint, Command: []string{command, "true"}}},
			}
			o, err := supervise(t.Context(), task, l, nil, filepath.Join(dir, "log"), filepath.Join(dir, "journal"))
			if err != nil || o.Status != fsm.Passed {
				t.Fatal(o, err)
			}
			got, err := os.ReadFile(filepath.Join(dir, "priority"))
			if strings.TrimSpace(string(got)) != want {
				t.Errorf("OOM score and nice value = %q, %v; want %q", got, err, want)
			}
		})
	}
}
