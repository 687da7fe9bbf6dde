package checkout

import (
	"errors"
	"io/fs"
	"maps"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

func TestFetchPinnedAndReadDir(t *testing.T) {
	o, s := newOrigin(t), open(t)
	first := o.chain("refs/heads/main", 1)
	dir := o.git("rev-parse", "--absolute-git-dir")
	blob := writeRawObject(t, dir, "blob", "a.yml")
	second := writeRawCommit(t, dir, treeEntry("100755", "a.yml", blob), treeEntry("40000", "dir", o.git("rev-parse", first+"^{tree}")),
		treeEntry("120000", "link", blob), treeEntry("160000", "module", first))
	remote := o.commitAt("", "")
	var c fsm.Commit
	for _, sha := range []string{first, second} { // the tag moves
		o.git("-c", "user.name=A", "-c", "user.email=a@b", "tag", "-f", "-a", "-m", "m", "v1", sha)
		var err error
		if c, err = s.FetchPinned(t.Context(), remote, "v1"); err != nil || c.SHA != sha {
			t.Fatalf("got %s, %v; want %s", c.SHA, err, sha)
		}
	}
	want := map[string]fs.FileMode{"a.yml": 0, "dir": fs.ModeDir, "link": fs.ModeSymlink, "module": fs.ModeIrregular}
	if got, err := s.ReadDir(t.Context(), c, "."); err != nil || !maps.Equal(got, want) {
		t.Errorf("root = %v, %v", got, err)
	}
	if _, err := s.ReadDir(t.Context(), c, "a.yml"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a file as a directory: %v", err)
	}
	for _, ref := range []string{"main", "refs/heads/main", first[:10]} {
		if _, err := s.FetchPinned(t.Context(), remote, ref); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: got %v, want fs.ErrNotExist", ref, err)
		}
	}
}
