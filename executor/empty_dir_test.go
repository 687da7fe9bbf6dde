package executor_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/codepr/narwhal/executor"
	"github.com/codepr/narwhal/fsm"
)

func TestEmptyDirRemovesAnotherUsersFiles(t *testing.T) {
	t.Parallel()
	h := newDocker(t)
	task := h.task(t, "mkdir -p a/b; touch a/b/c; ln -s / root; chown -R 1234 a; chmod 1700 a a/b")
	expect(t, h.run(t, task), fsm.Passed, "", "")
	d, _ := h.ex.(*executor.Docker)

	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(task.Workspace, link); err != nil {
		t.Fatal(err)
	}
	if err := d.EmptyDir(t.Context(), link); err == nil {
		t.Error("EmptyDir followed a symbolic link")
	}
	if err := d.EmptyDir(t.Context(), task.Workspace); err != nil {
		t.Fatal(err)
	}
	if left, err := os.ReadDir(task.Workspace); err != nil || len(left) > 0 {
		t.Errorf("the workspace still has %v, %v", left, err)
	}
}
