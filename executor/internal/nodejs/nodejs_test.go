package nodejs

import (
	"bytes"
	"debug/elf"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

// hostImage has the host's files, except those that change replaces. A nil value removes a file. Its node is a small
// program that needs libraries.
func hostImage(change map[string][]byte) Image {
	files := map[string][]byte{"/test/node": must(os.ReadFile(must(exec.LookPath("ls"))))}
	return Image{Path: "/missing:/test", Open: func(file string) (io.ReadCloser, error) {
		data, changed := change[filepath.Base(file)]
		switch {
		case changed && data == nil:
			return nil, fs.ErrNotExist
		case changed:
			return io.NopCloser(bytes.NewReader(data)), nil
		case files[file] != nil:
			return io.NopCloser(bytes.NewReader(files[file])), nil
		}
		return os.Open(file)
	}}
}

func TestExtractRelocates(t *testing.T) {
	const paths = "\x00/usr/share/nodejs/a/b.js\x00/usr/share/nodejs\x00"
	if len(Dir) != len(debianDir) {
		t.Fatalf("%s cannot replace %s", Dir, debianDir)
	}
	program := append(must(os.ReadFile(must(exec.LookPath("ls")))), paths...)
	dir := t.TempDir()
	if err := Extract(hostImage(map[string][]byte{"node": program, "b.js": []byte("module")}), dir); err != nil {
		t.Fatal(err)
	}
	data := must(os.ReadFile(filepath.Join(dir, "node")))
	f := must(elf.NewFile(bytes.NewReader(data)))
	if got := must(f.Section(".interp").Data()); string(bytes.TrimRight(got, "\x00")) != Dir+"/ld.so" {
		t.Errorf("the loader is %q", got)
	}
	if got := must(f.DynString(elf.DT_RPATH)); !slices.Equal(got, []string{"$ORIGIN"}) {
		t.Errorf("the library path is %q", got)
	}
	if want := strings.Replace(paths, debianDir, Dir, 1); !bytes.HasSuffix(data, []byte(want)) {
		t.Errorf("the paths are %q", data[len(data)-len(paths):])
	}
	for _, name := range []string{"ld.so", "libc.so.6", "a/b.js"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
}

func TestUnusableImages(t *testing.T) {
	for want, change := range map[string]map[string][]byte{
		"none in its PATH":   {"node": nil},
		"not a 64-bit ELF":   {"node": []byte("#!/bin/sh\n")},
		"it needs libc.so.6": {"libc.so.6": nil},
		"not a relative path": {
			"node": append(must(os.ReadFile(must(exec.LookPath("ls")))), "/usr/share/nodejs/../../x.js\x00"...),
		},
	} {
		if err := Extract(hostImage(change), t.TempDir()); !errors.Is(err, ErrUnusable) || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

func TestStore(t *testing.T) {
	dir, job, extractions := t.TempDir(), filepath.Join(t.TempDir(), "in", "n"), 0
	store := NewStore(dir)
	install := func(id string, fail error, wantExtractions int) {
		t.Helper()
		err := store.Install(t.Context(), id, job, func(dir string) error {
			extractions++
			return errors.Join(writeFile(filepath.Join(dir, "lib", "node"), strings.NewReader(id)), fail)
		})
		got, _ := os.ReadFile(filepath.Join(job, "lib", "node"))
		if !errors.Is(err, fail) || extractions != wantExtractions || fail == nil && string(got) != id {
			t.Fatalf("got %v, %d extractions and %q", err, extractions, got)
		}
	}
	evict := func(usedBefore time.Time, wantLeft int) {
		t.Helper()
		if err := store.Evict(usedBefore); err != nil || len(must(os.ReadDir(dir))) != wantLeft {
			t.Fatalf("got %v and %v", err, must(os.ReadDir(dir)))
		}
	}
	crash := func() {
		if err := writeFile(filepath.Join(dir, partialName, "lib", "node"), strings.NewReader("torn")); err != nil {
			t.Fatal(err)
		}
	}
	install("a", io.ErrUnexpectedEOF, 1)
	crash()
	install("a", nil, 2)
	install("b", nil, 3)
	for _, id := range []string{"a", "b"} {
		if err := os.Chtimes(filepath.Join(dir, layout+id), time.Time{}, time.Unix(1, 0)); err != nil {
			t.Fatal(err)
		}
	}
	install("a", nil, 3)
	crash()
	evict(time.Unix(2, 0), 1)
	evict(time.Now().Add(time.Hour), 0)
	if got := must(os.ReadFile(filepath.Join(job, "lib", "node"))); string(got) != "a" {
		t.Errorf("after the eviction, the job has %q", got)
	}
}
