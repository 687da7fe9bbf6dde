package supervise_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestDiskLimit(t *testing.T) {
	const half = "head -c 600000 /dev/urandom" // just over half the limit, and incompressible
	for name, c := range map[string]struct {
		command string
		want    fsm.Status
	}{
		"below the limit":               {half + " > a", fsm.Passed},
		"above the limit at exit":       {"mkdir d; " + half + " | tee a > d/b", fsm.Failed},
		"above the limit while running": {half + " | tee a > b; exec sleep 6000", fsm.Failed},
		"hard link":                     {half + " > a; ln a b", fsm.Passed},
		"sparse file":                   {"truncate -s 1G a", fsm.Passed},
		"symbolic link to outside":      {"ln -s /usr a", fsm.Passed},
	} {
		t.Run(name, func(t *testing.T) {
			j := newJob(t, c.command)
			j.task.DiskLimit, j.task.DiskBytes = "1 MiB", 1<<20
			j.task.Steps[0].AllowFailure = c.want == fsm.Failed // allow_failure must not cover the job's limit
			o := j.run(t.Context())
			reported := o.Cause == fsm.CauseFailure && strings.Contains(o.Message, "disk limit of 1 MiB; raise resources.disk")
			if o.Status != c.want || reported != (c.want == fsm.Failed) {
				t.Errorf("got %s (%s): %s; want %s", o.Status, o.Cause, o.Message, c.want)
			}
		})
	}
}

func TestOversizedCheckoutRunsNoStep(t *testing.T) {
	j := newJob(t, "true")
	j.task.DiskLimit, j.task.DiskBytes = "1 byte", 1
	if err := os.WriteFile(filepath.Join(j.dir, "checkout"), []byte(strings.Repeat("text", 10_000)), 0o600); err != nil {
		t.Fatal(err)
	}
	if o := j.run(t.Context()); o.Status != fsm.Failed || o.Steps[0].Status != fsm.Skipped {
		t.Errorf("job is %s and step is %s, want failed and skipped: %s", o.Status, o.Steps[0].Status, o.Message)
	}
}
