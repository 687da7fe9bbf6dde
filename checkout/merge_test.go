package checkout

import (
	"errors"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

// pullRequest creates a pull request into main. Both have one commit after their common ancestor.
func (o *origin) pullRequest(ancestor, main, head files) (c fsm.Commit, base string) {
	root := o.commit("refs/heads/main", ancestor)
	base = o.commit("refs/heads/main", main, root)
	c = o.commitAt(o.commit("refs/pull/1/head", head, root), "refs/pull/1/head")
	c.Event, c.PullRequest, c.Base = fsm.EventPullRequest, 1, "main"
	return c, base
}

func planMerge(t *testing.T, s *Mirrors, c fsm.Commit, build fsm.BuildID) (fsm.Merge, error) {
	t.Helper()
	if err := s.EnsureFor(t.Context(), c, build); err != nil {
		t.Fatal(err)
	}
	merge, err := s.Merge(t.Context(), c, build)
	if left, _ := filepath.Glob(filepath.Join(s.cfg.Dir, ".new-*")); len(left) > 0 {
		t.Errorf("the merge left %s", left)
	}
	return merge, err
}

// A node that merges later, with an older git and after the base branch has moved, gets the same commit.
func TestMergeIsReproducible(t *testing.T) {
	for _, hash := range []string{"sha1", "sha256"} {
		t.Run(hash, func(t *testing.T) {
			o := originAt(t, t.TempDir(), "acme/api.git", hash)
			const middle = "\n2\n3\n4\n5\n6\n7\n8\n"
			c, base := o.pullRequest(files{"a": "1" + middle + "9\n"}, files{"renamed": "main" + middle + "9\n"},
				files{"a": "1" + middle + "pull\n", "new": "x", ".gitattributes": "* text eol=lf ident"})
			planner := open(t)
			merge, err := planMerge(t, planner, c, 1)
			if err != nil || merge.Base != base {
				t.Fatalf("got %+v, %v; want the base %s", merge, err, base)
			}
			newBase := o.commit("refs/heads/main", files{"renamed": "main" + middle + "9\n", "later": "x"}, base)
			if again, err := planMerge(t, planner, c, 2); err != nil || again.Base != newBase {
				t.Errorf("the next build got %+v, %v; want the base %s", again, err, newBase)
			}

			useOldGit(t, "2.30.0")
			other := open(t)
			var jobs sync.WaitGroup
			for range 3 {
				jobs.Go(func() {
					if err := errors.Join(other.Ensure(t.Context(), c), other.EnsureMerge(t.Context(), c, merge)); err != nil {
						t.Error(err)
					}
				})
			}
			jobs.Wait()
			head := c.SHA
			c.SHA = merge.SHA
			dir := newWorkspace(t, other, c, pipeline.Clone{Depth: 2})
			if got := read(t, dir+"/renamed"); got != "main"+middle+"pull\n" {
				t.Errorf("the merged file is %q", got)
			}
			if got := gitIn(t, dir, nil, "rev-parse", "HEAD", "HEAD^1", "HEAD^2"); got != merge.SHA+"\n"+base+"\n"+head {
				t.Errorf("HEAD and its parents are %s", got)
			}
			gitIn(t, dir, nil, "fsck", "--no-dangling")
		})
	}
}

func TestMergeConflict(t *testing.T) {
	for _, version := range []string{"installed", "2.30.0"} {
		t.Run(version, func(t *testing.T) {
			if version != "installed" {
				useOldGit(t, version)
			}
			side := func(digit string) files {
				return files{"a b": digit, "same": "x", "lib": "=> " + strings.Repeat(digit, 40), ".gitattributes": "* merge=union"}
			}
			c, _ := newOrigin(t).pullRequest(side("1"), side("2"), side("3"))
			_, err := planMerge(t, open(t), c, 1)
			if !errors.Is(err, ErrConflict) || !isPermanent(err) || !strings.Contains(err.Error(), "with main in a b, lib;") {
				t.Errorf("got %v, want a permanent conflict in both paths", err)
			}
		})
	}
}

func TestMergeWithInvalidBase(t *testing.T) {
	o, s := newOrigin(t), open(t)
	c, _ := o.pullRequest(files{"a": "1"}, files{"a": "2"}, files{"a": "1", "b": "1"})
	o.commit("refs/heads/unrelated", files{"c": "1"})
	for base, want := range map[string]error{"gone": ErrNotFound, "unrelated": ErrInvalid, "": ErrInvalid, "a..b": ErrInvalid} {
		c.Base = base
		if _, err := planMerge(t, s, c, 1); !errors.Is(err, want) || !isPermanent(err) {
			t.Errorf("base %q: got %v, want a permanent %v", base, err, want)
		}
	}
}

// A pull request can be retried after it was merged, and may have no commits of its own.
func TestMergeOfContainedCommit(t *testing.T) {
	o, s := newOrigin(t), open(t)
	c, base := o.pullRequest(files{"a": "1"}, files{"a": "2"}, files{"a": "3"})
	for _, c.SHA = range []string{base, o.git("rev-parse", base+"^")} {
		merge, err := planMerge(t, s, c, 1)
		if err != nil {
			t.Fatal(err)
		}
		if got := read(t, newWorkspace(t, s, o.commitAt(merge.SHA, c.Ref), defaultClone)+"/a"); got != "2" {
			t.Errorf("the merged file is %q", got)
		}
	}
}

func TestMergeWithAnotherResultIsRejected(t *testing.T) {
	o, s := newOrigin(t), open(t)
	c, base := o.pullRequest(files{"a": "1"}, files{"a": "2"}, files{"a": "1", "b": "1"})
	if err := s.Ensure(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	if err := s.EnsureMerge(t.Context(), c, fsm.Merge{Base: base, SHA: strings.Repeat("a", 40)}); err == nil || isPermanent(err) {
		t.Errorf("got %v, want an error that another node may retry", err)
	}
}
