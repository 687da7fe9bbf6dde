package checkout

import (
	"flag"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/job/keptcheckout"
	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/internal/workflow/jobspec"
	"github.com/codepr/narwhal/pipeline"
)

var keptCommits = flag.Int("kept-commits", 5, "number of random commits in TestKeptCheckoutEqualsNewOne")

// largeTree returns enough files for a kept checkout.
func largeTree() files {
	all := files{"top": "top", "text/lines": "a\nb\n"}
	for i := range keptcheckout.MinFiles {
		all[fmt.Sprintf("many/%d/%d", i%20, i)] = fmt.Sprint(i % 50)
	}
	return all
}

// changeRandomly changes a few paths, whose kinds conflict with each other.
func changeRandomly(random *rand.Rand, all files) {
	paths := []string{"a", "a/b", "a/b/c", "a/d e", "é", "é/f", "many/1/1", "many/1/new"}
	contents := []string{"one", "two", "-> ..", "-> /etc", "-> top", "=> " + strings.Repeat("1", 40), "=> " + strings.Repeat("2", 40), ""}
	for range 5 {
		path, content := paths[random.IntN(len(paths))], contents[random.IntN(len(contents))]
		maps.DeleteFunc(all, func(other, _ string) bool {
			return strings.HasPrefix(other+"/", path+"/") || strings.HasPrefix(path, other+"/")
		})
		if content != "" {
			all[path] = content
		}
	}
}

// describeFiles returns the mode and content of each path outside the git directory, and whether it is recent.
func describeFiles(t *testing.T, dir string) map[string]string {
	found := make(map[string]string)
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || path == ".git" {
			return fs.SkipDir
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}

		content, _ := os.Readlink(filepath.Join(dir, path))
		if entry.Type().IsRegular() {
			content = read(t, filepath.Join(dir, path))
		}
		found[path] = fmt.Sprintf("%s %q, recent: %t", info.Mode(), content, time.Since(info.ModTime()) < time.Hour)
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// keep does what happens around a job that has a view of the checkout. It returns the attributes of an unchanged file.
func keep(t *testing.T, kept keptcheckout.Dir, dir string) fs.FileInfo {
	unchanged, err := os.Lstat(filepath.Join(dir, "many/0/0"))
	if err == nil {
		err = kept.Lend(dir, "/src")
	}
	if err == nil { // time passes
		err = exec.Command("find", string(kept), "-exec", "touch", "-h", "-d", "2020-01-01", "{}", "+").Run()
	}
	if err == nil {
		_, err = kept.Reclaim()
	}
	if err != nil {
		t.Fatal(err)
	}
	return unchanged
}

func TestKeptCheckoutEqualsNewOne(t *testing.T) {
	needs.Time(t)
	o, s, all := newOrigin(t), open(t), largeTree()
	kept := keptcheckout.Dir(filepath.Join(t.TempDir(), "kept"))
	random := rand.New(rand.NewPCG(1, 0))

	var parents []string
	var previous fs.FileInfo
	for i := range *keptCommits {
		changeRandomly(random, all)
		convertsLines := i == 3
		if convertsLines {
			all["text/.gitattributes"] = "lines eol=crlf"
		}
		c := o.commitAt(o.commit("refs/heads/main", all, parents...), "refs/heads/main")
		parents = []string{c.SHA}
		want := describeFiles(t, newWorkspace(t, s, c, pipeline.Clone{}))

		dir := t.TempDir()
		if _, err := s.Stage(keptcheckout.With(t.Context(), kept), c, jobspec.Checkout{Depth: 1}, dir, nil); err != nil {
			t.Fatal(err)
		}
		got := describeFiles(t, dir)
		for _, path := range slices.Concat(slices.Collect(maps.Keys(got)), slices.Collect(maps.Keys(want))) {
			if got[path] != want[path] {
				t.Fatalf("commit %d: %s is %q, and %q in a new checkout", i, path, got[path], want[path])
			}
		}

		// This command trusts the attributes in the index.
		if changed := gitIn(t, dir, nil, "diff-index", "--name-only", "HEAD"); changed != "" {
			t.Errorf("commit %d: git reports changes in %.200s", i, changed)
		}
		wantCommitInPacks(t, dir)

		unchanged := keep(t, kept, dir)
		if i > 0 && !convertsLines && !os.SameFile(unchanged, previous) {
			t.Errorf("commit %d: an unchanged file was written again", i)
		}
		previous = unchanged
	}
}

func wantCommitInPacks(t *testing.T, dir string) {
	t.Helper()
	got, want := make(map[string]bool), make(map[string]bool)
	for id := range strings.FieldsSeq(gitIn(t, dir, nil, "rev-list", "--objects", "--no-object-names", "HEAD")) {
		want[id] = true
	}

	indexes, _ := filepath.Glob(filepath.Join(dir, ".git", keptcheckout.PacksDir, "*.idx"))
	for _, index := range indexes {
		for line := range strings.Lines(gitIn(t, dir, strings.NewReader(read(t, index)), "show-index")) {
			got[strings.Fields(line)[1]] = true
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("the packs have %d objects, which are not the %d of the commit", len(got), len(want))
	}
}

// The kept files are of no use if their commit is gone, or if the next commit has few files.
func TestKeptCheckoutIsReplaced(t *testing.T) {
	large := newOrigin(t)
	first := large.commitAt(large.commit("refs/heads/main", largeTree()), "refs/heads/main")
	other := newOrigin(t)

	for name, c := range map[string]*origin{"few files": large, "unknown commit": other} {
		s, kept := open(t), keptcheckout.Dir(filepath.Join(t.TempDir(), "kept"))
		ctx := keptcheckout.With(t.Context(), kept)
		next := c.commitAt(c.commit("refs/heads/next", files{"only": "1"}), "refs/heads/next")
		ensure(t, s, first)
		ensure(t, s, next)

		dir := t.TempDir()
		if err := s.Checkout(ctx, first, pipeline.Clone{}, dir); err != nil {
			t.Fatal(err)
		}
		keep(t, kept, dir)

		dir = t.TempDir()
		if err := s.Checkout(ctx, next, pipeline.Clone{}, dir); err != nil {
			t.Fatal(err)
		}
		if got := describeFiles(t, dir); len(got) != 2 || got["only"] == "" || !kept.IsEmpty() {
			t.Errorf("%s: the checkout has %d entries, and nothing is kept: %t; want one file", name, len(got), kept.IsEmpty())
		}
	}
}
