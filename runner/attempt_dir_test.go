package runner

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// TestMigrateDir simulates upgrading a node of a restored cluster from a release whose attempt directories had no
// epoch in their names.
func TestMigrateDir(t *testing.T) {
	r := &Runner{cfg: Config{Dir: t.TempDir()}}
	root := filepath.Join(r.cfg.Dir, "attempts")
	for _, name := range []string{"1.1-1", "2.1-1", "3.1-1", "3.1-1.2"} {
		if err := os.MkdirAll(filepath.Join(root, name, "of "+name), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for _, tt := range []struct {
		build fsm.BuildID
		epoch uint64
		want  string // entry expected in the attempt's directory
	}{
		{1, 2, "of 1.1-1"},   // has the old name, so it is renamed
		{2, 1, "of 2.1-1"},   // names in epoch 1 have no suffix
		{3, 2, "of 3.1-1.2"}, // 3.1-1 belongs to an attempt from before the restore
		{4, 2, ""},           // has no directory
	} {
		ref := fsm.AttemptRef{Job: fsm.JobID{Build: tt.build, Seq: 1}, N: 1, Token: fsm.Token{Epoch: tt.epoch, Index: 7}}
		if err := r.migrateDir(ref); err != nil {
			t.Fatal(err)
		}
		if _, err := os.Stat(filepath.Join(r.dir(ref), tt.want)); (err != nil) != (tt.want == "") {
			t.Errorf("%s of epoch %d: want %q in %s: %v", ref, tt.epoch, tt.want, r.dir(ref), err)
		}
	}
}
