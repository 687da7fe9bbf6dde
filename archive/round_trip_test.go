package archive_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/codepr/narwhal/archive"
)

var (
	someName = rapid.SampledFrom([]string{
		"a", "b", "a.txt", "caf\xe9", "\xff.txt", "é", "~", "-", " ", "a\nb", `a\b`, "*", "[", "{a,b}", "...", "!a",
		strings.Repeat("n", 101), strings.Repeat("\xe9", 255),
	})
	someTarget = rapid.SampledFrom([]string{
		".", "..", "a", "b", "a/b", "a/", "a.txt/x", "../a", "../../..", "/missing", "caf\xe9", strings.Repeat("x", 4095),
	})
	somePath = rapid.SampledFrom([]string{
		".", "a", "a/", "a/b", "b/a.txt", "*", "*/", "**", "a/**", "**/*.txt", "*/*", "{a,b}/*", "{.,a}/*.txt", "a/{,b}",
		`\*`, `\[/*`, "./~", "caf?/*", "é", "!a/b", "~", "~/a", "~/a/b", "~/a/*", "~/*/a", "~/**/*.txt",
	})
)

// fillDir creates random files, links and directories in dir. files holds the regular files so far.
func fillDir(t *rapid.T, root *os.Root, dir string, depth int, files *[]string) {
	for _, base := range rapid.SliceOfNDistinct(someName, 0, 4, rapid.ID).Draw(t, "names") {
		name := path.Join(dir, base)
		mode := fs.FileMode(rapid.IntRange(0, 0o777).Draw(t, "mode"))
		var err error
		switch kind := rapid.IntRange(0, 9).Draw(t, "kind"); {
		case kind < 3 && depth < 3:
			// The longest chain passes the limit of a name's length.
			chain := strings.Repeat("/"+strings.Repeat("d", 200), rapid.SampledFrom([]int{0, 0, 0, 0, 0, 2, 19}).Draw(t, "chain"))
			if err = root.MkdirAll(name+chain, 0o755); err == nil {
				fillDir(t, root, name+chain, depth+1, files)
				err = root.Chmod(name, mode|0o700)
			}
		case kind == 3 || kind == 4:
			err = root.Symlink(someTarget.Draw(t, "target"), name)
		case kind == 5 && len(*files) > 0:
			err = root.Link(rapid.SampledFrom(*files).Draw(t, "file"), name)
		default:
			size := rapid.SampledFrom([]int{0, 1, 1, 511, 512, 256 << 10, 256<<10 + 1}).Draw(t, "size")
			content := bytes.Repeat([]byte{byte(len(*files))}, size)
			err = errors.Join(root.WriteFile(name, content, 0o600), root.Chmod(name, mode|0o400))
			*files = append(*files, name)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// describeEntry returns the type, mode and contents of the file that an entry names, below a directory that contains
// "root" and "home".
func describeEntry(base *os.Root, e archive.Entry) string {
	name := "root/" + e.Path
	if e.Path == "~" || strings.HasPrefix(e.Path, "~/") {
		name = "home" + e.Path[1:]
	}
	if e.Mode&fs.ModeSymlink != 0 {
		target, err := base.Readlink(name)
		return fmt.Sprint("link ", target, err)
	}
	info, err := base.Stat(name)
	if err != nil {
		return err.Error()
	}
	content, _ := base.ReadFile(name) // fails for a directory
	return fmt.Sprint(info.Mode(), info.ModTime().Unix(), " ", string(content))
}

func newPlaces(t *rapid.T, parent string) (*os.Root, archive.Places) {
	dir, err := os.MkdirTemp(parent, "")
	if err != nil {
		t.Fatal(err)
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = errors.Join(root.Close(), os.RemoveAll(dir)) })
	if err := errors.Join(root.Mkdir("root", 0o755), root.Mkdir("home", 0o755)); err != nil {
		t.Fatal(err)
	}
	return root, archive.Places{Root: filepath.Join(dir, "root"), Home: filepath.Join(dir, "home")}
}

// Whatever Pack accepts, Unpack restores with the same paths and limits.
func TestRoundTripProperty(t *testing.T) {
	parent := t.TempDir()
	rapid.Check(t, func(t *rapid.T) {
		source, from := newPlaces(t, parent)
		var files []string
		fillDir(t, source, "root", 0, &files)
		fillDir(t, source, "home", 0, &files)
		opts := archive.PackOptions{
			Places: from, Paths: rapid.SliceOfN(somePath, 1, 4).Draw(t, "paths"), HardLinks: rapid.Bool().Draw(t, "hard links"),
			Cache:    true,
			Limit:    rapid.SampledFrom([]int64{0, 0, 0, 512, 256<<10 + 1}).Draw(t, "limit"),
			MaxFiles: rapid.SampledFrom([]int{0, 0, 0, 2, 8}).Draw(t, "max files"),
		}
		var data bytes.Buffer
		packed, err := archive.Pack(t.Context(), &data, opts)
		oddAlternative := slices.Contains(opts.Paths, "{.,a}/*.txt") || slices.Contains(opts.Paths, "a/{,b}")
		if errors.Is(err, archive.ErrTooLarge) || errors.Is(err, archive.ErrOutsideLink) ||
			errors.Is(err, archive.ErrPath) && oddAlternative {
			return
		}
		if err != nil {
			t.Fatalf("%.500v", err)
		}
		dest, to := newPlaces(t, parent)
		inJob := rapid.Bool().Draw(t, "in a job")
		restored, err := archive.Unpack(t.Context(), &data, archive.UnpackOptions{
			Places: to, Paths: opts.Paths, OutsideLinks: inJob, SkipOutsideLinks: !inJob,
			Limits: archive.Limits{Bytes: opts.Limit, Entries: opts.MaxFiles},
		})
		if err != nil {
			t.Fatalf("%.500v", err)
		}
		for _, e := range packed.Entries {
			if slices.Contains(restored.Skipped, e.Path) && !inJob && (path.IsAbs(e.Link) || strings.Contains(e.Link, "..")) {
				continue
			}
			if want, got := describeEntry(source, e), describeEntry(dest, e); got != want {
				t.Fatalf("%.200q: restored %.100q, want %.100q", e.Path, got, want)
			}
		}
	})
}

func TestWildcardsMatchNamesThatAreNotUTF8(t *testing.T) {
	root := tree(t, t.TempDir(), map[string]string{"caf\xe9/\xff.txt": "", "caf\xe9/sub/a.txt": ""})
	_, sum := pack(t, archive.PackOptions{Root: root, Paths: []string{"**/*.txt"}})
	if want := []string{"caf\xe9/sub/a.txt", "caf\xe9/\xff.txt"}; !slices.Equal(paths(sum), want) {
		t.Errorf("packed %q, want %q", paths(sum), want)
	}
}

// A file of zeros compresses far more than Limits.Ratio allows.
func TestZerosAreNotABomb(t *testing.T) {
	const size = 130 << 20 // three frames
	root := tree(t, t.TempDir(), map[string]string{"zeros": ""})
	must(t, os.Truncate(filepath.Join(root, "zeros"), size))
	data, _ := pack(t, archive.PackOptions{Root: root, Paths: []string{"zeros"}})
	var filtered bytes.Buffer
	must(t, archive.Filter(t.Context(), &filtered, bytes.NewReader(data), nil, archive.Limits{}))
	var read int64
	must(t, archive.Each(t.Context(), &filtered, archive.Limits{}, func(_ archive.Entry, r io.Reader) (err error) {
		read, err = io.Copy(io.Discard, r)
		return err
	}))
	if read != size || len(data) > size/500 {
		t.Errorf("read %d of %d bytes from an archive of %d", read, size, len(data))
	}
}

func TestPackRejectsMoreThanReadersAccept(t *testing.T) {
	root := tree(t, t.TempDir(), map[string]string{"sparse": ""})
	must(t, os.Truncate(filepath.Join(root, "sparse"), 64<<30+1))
	_, err := archive.Pack(t.Context(), io.Discard, archive.PackOptions{Root: root, Paths: []string{"."}})
	if !errors.Is(err, archive.ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func TestSkipOutsideLinks(t *testing.T) {
	data := compress(t, rawTar(t, link("abs", "/usr/bin/python"), link("up", "d/.."), link("d", "."), evil("file")))
	root := t.TempDir()
	sum := unpack(t, data, archive.UnpackOptions{Root: root, SkipOutsideLinks: true})
	got := slices.Sorted(maps.Keys(files(t, root)))
	if !slices.Equal(got, []string{"d", "file"}) || !slices.Equal(sum.Skipped, []string{"abs", "up"}) || sum.Files != 2 {
		t.Errorf("restored %q, skipped %q, counted %d files", got, sum.Skipped, sum.Files)
	}
}

// A command that does not expand "~" creates such a directory.
func TestDirectoryNamedTildeInTheHomeDirectory(t *testing.T) {
	from := archive.Places{Root: t.TempDir(), Home: tree(t, t.TempDir(), map[string]string{"~/a/file": "text"})}
	data, _ := pack(t, archive.PackOptions{Places: from, Paths: []string{"~"}, Cache: true})
	to := archive.Places{Root: t.TempDir(), Home: t.TempDir()}
	unpack(t, data, archive.UnpackOptions{Places: to, Paths: []string{"~"}})
	if text, err := os.ReadFile(filepath.Join(to.Home, "~", "a", "file")); string(text) != "text" {
		t.Errorf("restored %q, %v", text, err)
	}
}
