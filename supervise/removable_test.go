package supervise_test

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/supervise"
)

// TestWorkspaceIsMadeRemovable checks that with Task.Open, any user can delete files that the container's root
// created, and that symbolic links out of the workspace are not followed.
func TestWorkspaceIsMadeRemovable(t *testing.T) {
	nobodyCredential(t) // this test needs root
	outside := t.TempDir()
	for open, want := range map[bool]fs.FileMode{false: 0o555, true: 0o777} {
		j := newJob(t, "mkdir -p made/by; touch made/by/root; chmod 555 made/by; ln -s "+outside+" made/link")
		j.task.Open = open
		if err := supervise.WriteSpec(j.dir, j.task); err != nil {
			t.Fatal(err)
		}
		child := exec.CommandContext(t.Context(), os.Args[0])
		child.Env = append(os.Environ(), mainEnv+"="+j.dir)
		child.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID} // as in a container
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		for path, want := range map[string]fs.FileMode{filepath.Join(j.dir, "made/by"): want, outside: 0o755} {
			if info, err := os.Stat(path); err != nil || info.Mode().Perm() != want {
				t.Errorf("Open=%v: mode of %s = %v, want %v: %v", open, path, info.Mode(), want, err)
			}
		}
	}
}
