package checkout

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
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

// A part of a clone would replace the shallow store, which can serve these remotes.
func TestFailedCloneDoesNotAffectShallowJobs(t *testing.T) {
	t.Parallel()
	for defect, parentOfMain := range map[string]func(o *origin) string{
		"a rejected object in the history": func(o *origin) string {
			return writeRawCommit(t, o.dir, treeEntry("100644", ".git", writeRawObject(t, o.dir, "blob", "x")))
		},
		"a shallow remote": func(o *origin) string {
			sha := o.chain("refs/heads/main", 2)
			write(t, filepath.Join(o.dir, "shallow"), sha+"\n", 0o644)
			return sha
		},
	} {
		o := newOrigin(t)
		head := o.commit("refs/heads/main", files{"a": "1"})
		head = o.git("commit-tree", "-m", "m", "-p", parentOfMain(o), head+"^{tree}")
		o.git("update-ref", "refs/heads/main", head)
		o.git("tag", "v1", head)
		c, docs := o.commitAt(head, "refs/heads/main"), o.commitAt(o.commit("refs/heads/docs", files{"b": "2"}), "")
		for cause, clone := range map[string]func(*Mirrors) error{
			"a new repository": func(s *Mirrors) error { return s.Clone(t.Context(), docs) },
			"a first push": func(s *Mirrors) error {
				_, err := newPusher(t).useRemote(s, c.CloneURL, head)
				return err
			},
		} {
			t.Run(defect+", "+cause, func(t *testing.T) {
				s := open(t)
				if clone(s) == nil {
					t.Error("the clone has succeeded")
				}
				if got, err := s.RefHead(startPlan(t, s, c, 1), c, 1); got != head || err != nil {
					t.Errorf("the head is %q, error %v; want %s", got, err, head)
				}
				wantGit(t, runJob(t, s, c, 1, Scope{Depth: 1}), "v1", "tag")
			})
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
