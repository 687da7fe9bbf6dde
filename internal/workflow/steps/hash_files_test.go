package steps

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

// digestOf returns the result of hashFiles for files with the given contents.
func digestOf(contents []string) string {
	if len(contents) == 0 {
		return ""
	}
	all := sha256.New()
	for _, content := range contents {
		sum := sha256.Sum256([]byte(content))
		all.Write(sum[:])
	}
	return hex.EncodeToString(all.Sum(nil))
}

func TestHashFiles(t *testing.T) {
	parent := t.TempDir()
	workspace := filepath.Join(parent, "work[1]")
	for name := range strings.FieldsSeq("../outside.sum .hidden/go.sum a/go.sum a/b/go.sum a/b/x a.txt go.sum {c,d}") {
		path := filepath.Join(workspace, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(name), 0o644)); err != nil {
			t.Fatal(err)
		}
	}
	link := func(target, name string) error { return os.Symlink(target, filepath.Join(workspace, name)) }
	if err := errors.Join(link("a/b", "dir-link"), link("a.txt", "file-link"), link("none", "broken-link"),
		link(".", "a/b/loop"), syscall.Mkfifo(workspace+"/a/fifo", 0o644)); err != nil {
		t.Fatal(err)
	}
	for patterns, want := range map[string]string{
		"**/go.sum":                        ".hidden/go.sum a/b/go.sum a/go.sum go.sum",
		"*.sum":                            "go.sum",
		"go.sum|./a.txt|go.sum":            "go.sum a.txt",
		"go.sum|*.txt":                     "a.txt go.sum",
		"a":                                "a/b/go.sum a/b/x a/go.sum",
		"a*/":                              "a/b/go.sum a/b/x a/go.sum",
		"a/**|!a/b|a/b/x":                  "a/b/x a/go.sum",
		"# comment\n a/?/[!g] \n\n!!a.txt": "a/b/x a.txt",
		"{c,d}*":                           "{c,d}",
		"*-link":                           "a.txt",
		"--follow-symbolic-links|*-link":   "a/b/go.sum a/b/x a.txt",
		"~/**/*.sum|!**/a|!.hidden":        "go.sum",
		parent + "/outside.sum":            "",
		"none/**|go.sum/x|[":               "",
	} {
		got, err := hashFiles(t.Context(), workspace, parent, strings.Split(patterns, "|"))
		if err != nil || got != digestOf(strings.Fields(want)) {
			t.Errorf("hashFiles(%q) = %q, %v; want the digest of %q", patterns, got, err, want)
		}
	}
	for _, pattern := range []string{"../outside.sum", "a/./x", "!", "--other"} {
		if _, err := hashFiles(t.Context(), workspace, parent, []string{pattern}); err == nil {
			t.Errorf("hashFiles(%q) succeeded", pattern)
		}
	}
}
