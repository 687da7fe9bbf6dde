package checkout

import (
	"errors"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/pipeline"
)

func TestEmptyMirrorIsCloned(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		change  func(o *origin, head string)
		fetches bool
	}{
		"plain": {change: func(*origin, string) {}},
		"conflicting branches": {fetches: true, change: func(o *origin, head string) {
			write(t, filepath.Join(o.dir, "packed-refs"), head+" refs/heads/a\n"+head+" refs/heads/a/b\n", 0o644)
		}},
		"shallow branch": {fetches: true, change: func(o *origin, _ string) {
			write(t, filepath.Join(o.dir, "shallow"), o.commit("refs/heads/cut", files{"b": "2"},
				o.commit("refs/heads/cut", files{"b": "1"}))+"\n", 0o644)
		}},
	} {
		o, trace := newOrigin(t), filepath.Join(t.TempDir(), "trace")
		head := o.chain("refs/heads/main", 3)
		o.git("tag", "--annotate", "--message=m", "v1", head)
		tc.change(o, head)
		s := open(t, func(c *Config) { c.Env = []string{"GIT_TRACE=" + trace} })
		c := o.commitAt(head, "refs/heads/main")
		wantGit(t, newWorkspace(t, s, c, defaultClone), "v1", "describe")
		gitIn(t, mirrorOf(t, s, c).dir, nil, "fsck", "--no-dangling")
		if fetches := strings.Contains(read(t, trace), "git fetch "); fetches != tc.fetches {
			t.Errorf("%s: git fetch ran: %v, want %v", name, fetches, tc.fetches)
		}
		if exists(filepath.Join(mirrorOf(t, s, c).dir, receivingDir)) {
			t.Errorf("%s: the temporary repository remains", name)
		}
	}
}

// defectiveHistories has functions that return a commit whose history cannot be fetched.
func defectiveHistories(t *testing.T) map[string]func(o *origin) string {
	return map[string]func(o *origin) string{
		"a rejected object in the history": func(o *origin) string {
			return writeRawCommit(t, o.dir, treeEntry("100644", ".git", writeRawObject(t, o.dir, "blob", "x")))
		},
		"a shallow remote": func(o *origin) string {
			sha := o.chain("refs/heads/main", 2)
			write(t, filepath.Join(o.dir, "shallow"), sha+"\n", 0o644)
			return sha
		},
	}
}

// newDefectiveOrigin returns a remote whose branch main, with the tag v1, has a defective history, and whose branch
// docs does not.
func newDefectiveOrigin(t *testing.T, parentOfMain func(o *origin) string) (main, docs fsm.Commit) {
	o := newOrigin(t)
	head := o.commit("refs/heads/main", files{"a": "1"})
	head = o.git("commit-tree", "-m", "m", "-p", parentOfMain(o), head+"^{tree}")
	o.git("update-ref", "refs/heads/main", head)
	o.git("tag", "v1", head)
	return o.commitAt(head, "refs/heads/main"), o.commitAt(o.commit("refs/heads/docs", files{"b": "2"}), "")
}

// wantShallowBuild plans a commit of newDefectiveOrigin, and runs a job with a depth.
func wantShallowBuild(t *testing.T, s *Mirrors, c fsm.Commit, build fsm.BuildID) {
	t.Helper()
	if got, err := s.RefHead(startPlan(t, s, c, build), c, build); got != c.SHA || err != nil {
		t.Errorf("the head is %q, error %v; want %s", got, err, c.SHA)
	}
	wantGit(t, runJob(t, s, c, build, Scope{Depth: 1}), "v1", "tag")
}

// A part of a clone would replace the shallow store, which can serve these remotes.
func TestFailedCloneDoesNotAffectShallowJobs(t *testing.T) {
	t.Parallel()
	for defect, parentOfMain := range defectiveHistories(t) {
		c, docs := newDefectiveOrigin(t, parentOfMain)
		for cause, clone := range map[string]func(*Mirrors) error{
			"a new repository": func(s *Mirrors) error { return s.Clone(t.Context(), docs) },
			"a first push": func(s *Mirrors) error {
				_, err := newPusher(t).useRemote(s, c.CloneURL, c.SHA)
				return err
			},
		} {
			t.Run(defect+", "+cause, func(t *testing.T) {
				s := open(t)
				if clone(s) == nil {
					t.Error("the clone has succeeded")
				}
				wantShallowBuild(t, s, c, 1)
			})
		}
	}
}

// A job without a depth leaves the mirror with the branches that it could fetch. The node then restarts.
func TestPartialMirrorDoesNotAffectShallowJobs(t *testing.T) {
	t.Parallel()
	for defect, parentOfMain := range defectiveHistories(t) {
		c, docs := newDefectiveOrigin(t, parentOfMain)
		t.Run(defect, func(t *testing.T) {
			cfg := Config{Dir: t.TempDir(), Protocols: []string{"file"}}
			s, err := Open(cfg, slog.New(slog.DiscardHandler))
			if err != nil {
				t.Fatal(err)
			}
			if err := errors.Join(s.EnsureFor(t.Context(), docs, 1), s.Close()); err != nil {
				t.Fatal(err)
			}
			wantShallowBuild(t, open(t, func(c *Config) { c.Dir = cfg.Dir }), c, 2)
		})
	}
}

func TestShallowJobFindsDefectAfterClone(t *testing.T) {
	t.Parallel()
	o, s := newOrigin(t), open(t)
	good := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	ensure(t, s, good)
	rejected := writeRawCommit(t, o.dir, treeEntry("100644", ".git", writeRawObject(t, o.dir, "blob", "x")))
	head := o.git("commit-tree", "-m", "m", "-p", rejected, good.SHA+"^{tree}")
	o.git("update-ref", "refs/heads/main", head)
	o.git("tag", "v1", head)
	wantShallowBuild(t, s, o.commitAt(head, "refs/heads/main"), 1)

	// After the history is corrected, the mirror serves all jobs again.
	o.git("update-ref", "refs/heads/main", good.SHA)
	o.git("tag", "--delete", "v1")
	runJob(t, s, good, 2, Scope{})
	if mirrorOf(t, s, good).usesShallow(WithScope(t.Context(), Scope{Depth: 1})) {
		t.Error("jobs with a depth still use the shallow store")
	}
}

// addDefectiveBranch creates a branch whose history git rejects.
func addDefectiveBranch(t *testing.T, o *origin) {
	rejected := writeRawCommit(t, o.dir, treeEntry("100644", ".git", writeRawObject(t, o.dir, "blob", "x")))
	o.git("update-ref", "refs/heads/defective", rejected)
}

// The shallow store has the commit from its plan, but not the job's depth.
func TestMirrorBecomesPartialBeforeCheckout(t *testing.T) {
	t.Parallel()
	o, s := newOrigin(t), open(t)
	c := o.commitAt(o.chain("refs/heads/main", 5), "refs/heads/main")
	startPlan(t, s, c, 1)
	runJob(t, s, c, 1, Scope{})
	addDefectiveBranch(t, o)

	ctx, dir := WithScope(t.Context(), Scope{Depth: 3}), t.TempDir()
	if err := s.EnsureFor(ctx, c, 2); err != nil {
		t.Fatal(err)
	}
	if err := s.Refresh(ctx, c, 2); !errors.Is(err, ErrCorrupt) {
		t.Fatalf("Refresh: got %v, want ErrCorrupt", err)
	}
	if err := s.Checkout(ctx, c, pipeline.Clone{Depth: 3}, dir); err != nil {
		t.Fatal(err)
	}
	wantGit(t, dir, "3", "rev-list", "--count", "HEAD")
}

func TestShallowJobFindsDefectOfAnotherBranch(t *testing.T) {
	t.Parallel()
	o, s := newOrigin(t), open(t)
	ensure(t, s, o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main"))
	addDefectiveBranch(t, o)
	c := o.commitAt(o.commit("refs/heads/main", files{"a": "2"}), "refs/heads/main")
	o.git("tag", "v1", c.SHA)
	wantGit(t, runJob(t, s, c, 1, Scope{Depth: 1}), "v1", "tag")
}

func TestJobGetsTheHistoryOfAShallowRemote(t *testing.T) {
	t.Parallel()
	o := newOrigin(t)
	c := o.commitAt(o.chain("refs/heads/main", 6), "refs/heads/main")
	write(t, filepath.Join(o.dir, "shallow"), o.git("rev-parse", c.SHA+"~2")+"\n", 0o644)
	for _, depth := range []int{0, 50} {
		s := open(t)
		startPlan(t, s, c, 1)
		wantGit(t, runJob(t, s, c, 1, Scope{Depth: depth}), "3", "rev-list", "--count", "HEAD")
	}
}

// Git names a pack after its contents, and keeps an existing file of that name.
func TestTruncatedPacksAreFetchedAgain(t *testing.T) {
	t.Parallel()
	o, dir := newOrigin(t), t.TempDir()
	c := o.commitAt(o.chain("refs/heads/main", 6), "refs/heads/main")
	o.git("tag", "--annotate", "--message=m", "v1", c.SHA+"~1")
	addDefectiveBranch(t, o)
	for range 2 {
		s, err := Open(Config{Dir: dir, Protocols: []string{"file"}}, slog.New(slog.DiscardHandler))
		if err != nil {
			t.Fatal(err)
		}
		wantGit(t, runJob(t, s, c, 1, Scope{Depth: 3}), "v1", "tag")
		packs := mirrorOf(t, s, c).shallow.packs()
		err = s.Close()
		for _, pack := range packs {
			err = errors.Join(err, os.Chmod(pack+".pack", 0o644), os.Truncate(pack+".pack", 40))
		}
		if err != nil || len(packs) == 0 {
			t.Fatalf("truncate %d packs: %v", len(packs), err)
		}
	}
}

// Git may be built with reftable as its default, and readRefs finds no refs in such a clone. The wrapper imitates that.
func TestCloneStoresRefsAsFiles(t *testing.T) {
	program, err := exec.LookPath("git")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write(t, filepath.Join(dir, "git"), `#!/bin/sh
'`+program+`' "$@" || exit
for last; do :; done
[ "$2" != clone ] || [ "$GIT_DEFAULT_REF_FORMAT" = files ] || rm "$last/packed-refs"
`, 0o755)
	t.Setenv("PATH", dir+":"+os.Getenv("PATH"))
	o, s := newOrigin(t), open(t)
	c := o.commitAt(o.commit("refs/heads/main", files{"a": "1"}), "refs/heads/main")
	if err := s.EnsureFor(t.Context(), c, 1); err != nil {
		t.Fatal(err)
	}
	if head, err := s.RefHead(t.Context(), c, 1); head != c.SHA || err != nil {
		t.Errorf("the head is %q, error %v; want %s", head, err, c.SHA)
	}
}
