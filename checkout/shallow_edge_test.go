package checkout

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
)

// A clone has no limit on its refs, so the limit of Heads must not apply to a node that has no clone.
func TestPlanComparesPullRequestInRepositoryWithManyRefs(t *testing.T) {
	t.Parallel()
	o, s := newHTTPOrigin(t), open(t)
	base := o.commit("refs/heads/main", files{"a": "1"})
	pull := o.at(o.commit("refs/pull/1/head", files{"a": "1", "b": "1"}, base), "refs/pull/1/head")
	pull.Event, pull.Base = fsm.EventPullRequest, "main"
	tags, prefix := map[string]string{}, "refs/tags/"+strings.Repeat(strings.Repeat("x", 199)+"/", 5)
	for i := range maxHeadsBytes / len(prefix) {
		tags[fmt.Sprint(prefix, i)] = base
	}
	if err := os.WriteFile(filepath.Join(o.dir, "packed-refs"), []byte(formatPackedRefs(tags)), 0o644); err != nil {
		t.Fatal(err)
	}
	paths, known, err := s.Changed(startPlan(t, s, pull, 1), pull)
	if !slices.Equal(paths, []string{"b"}) || !known || err != nil {
		t.Errorf("got %q, %v, %v; want only b", paths, known, err)
	}
}

// Git accepts a "parent" header after the committer, but does not treat it as a parent.
func TestExtraParentHeaderIsNotHistory(t *testing.T) {
	t.Parallel()
	o, s := newHTTPOrigin(t), open(t)
	root := o.commit("refs/heads/main", files{"a": "1"})
	unmerged := o.at(o.commit("refs/pull/1/head", files{"a": "2"}, root), "refs/heads/main")
	const identity = "A <a@example.org> 1700000000 +0000"
	text := fmt.Sprintf("tree %s\nparent %s\nauthor %s\ncommitter %[3]s\nparent %s\n\nm\n",
		o.git("rev-parse", "main^{tree}"), root, identity, unmerged.SHA)
	head := gitIn(t, o.dir, strings.NewReader(text), "hash-object", "-t", "commit", "-w", "--stdin")
	o.git("update-ref", "refs/heads/main", head)
	if ok, err := s.IsAncestor(startPlan(t, s, unmerged, 1), unmerged, head); ok || err != nil {
		t.Errorf("got %v, %v; want false", ok, err)
	}
}

func TestOpenClearsShallowLeftovers(t *testing.T) { // not parallel: a starting git process briefly inherits the lock
	o, cfg := newHTTPOrigin(t), Config{Dir: t.TempDir(), Protocols: []string{"http"}}
	c := o.at(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	s, err := Open(cfg, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	startPlan(t, s, c, 1)
	store := mirrorOf(t, s, c).shallow
	scratch, err := store.newScratch("merge", nil)
	if err != nil {
		t.Fatal(err)
	}
	pack := filepath.Join(store.objects(), "pack", "tmp_pack_1")
	if err := os.WriteFile(pack, nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	s = open(t, func(c *Config) { c.Dir = cfg.Dir })
	for _, path := range []string{scratch.dir, pack} {
		if _, err := os.Stat(path); !os.IsNotExist(err) {
			t.Errorf("%s was not deleted: %v", path, err)
		}
	}
	if n := storedCommits(t, s, c); n != 1 {
		t.Errorf("the shallow store has %d commits, want 1", n)
	}
}
