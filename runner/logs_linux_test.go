package runner

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/joblog"
)

// Lines written while the disk is full are lost, but later lines are not.
func TestJobLogRecoversFromFullDisk(t *testing.T) {
	dir := smallDisk(t)
	path, others := filepath.Join(dir, "log"), filepath.Join(dir, "others")
	w, err := joblog.Create(path, 0)
	if err != nil {
		t.Fatal(err)
	}
	w.Printf("before")
	if err := os.WriteFile(others, make([]byte, 128*mib), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the disk is not full: %v", err)
	}
	w.Printf("%s", strings.Repeat("x", 8<<10))
	w.Printf("lost")
	if err := os.Remove(others); err != nil {
		t.Fatal(err)
	}
	w.Printf("after")
	if err := w.Close(); err != nil {
		t.Error(err)
	}
	lines, err := joblog.Read(path, 0, 0)
	if err != nil {
		t.Fatal(err)
	}
	var texts []string
	for _, l := range lines {
		texts = append(texts, l.Text)
	}
	if got := strings.Join(texts, "\n"); !regexp.MustCompile(`^before\nx+\n[0-9]+ bytes are missing here: the disk was full\nafter$`).MatchString(got) {
		t.Errorf("the log is %q", got)
	}
}
