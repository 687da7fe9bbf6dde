package checkout

import (
	"errors"
	"path/filepath"
	"testing"
	"time"
)

// pruneIdle calls Prune as a new process would, which knows the used commits only from the disk.
func pruneIdle(t *testing.T, s *Mirrors, elapsed time.Duration, inUse ...string) {
	t.Helper()
	for _, m := range s.mirrors {
		m.used = time.Time{}
		m.usedCommits = nil
	}

	if err := s.Prune(t.Context(), elapsed, func() []string { return inUse }); err != nil {
		t.Fatal(err)
	}
}

func TestPruneDeletesOnlyUnreachableObjects(t *testing.T) {
	for name, scope := range map[string]Scope{"mirror": {}, "shallow store": {Depth: 2}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o, s := newOrigin(t), open(t)
			main := o.commitAt(o.chain("refs/heads/main", 4), "refs/heads/main")
			o.git("tag", "-a", "-m", "release", "v1", main.SHA)
			retried := o.commitAt(o.commit("refs/heads/topic", files{"f": "retried"}, main.SHA), "refs/heads/topic")
			old := o.commitAt(o.commit("refs/pull/1/head", files{"f": "old"}, main.SHA), "refs/pull/1/head")
			runJob(t, s, retried, 1, scope)
			workspace := runJob(t, s, old, 2, scope)

			o.git("update-ref", "-d", retried.Ref)
			o.git("update-ref", "-d", old.Ref)
			o.git("gc", "--quiet", "--prune=now")
			runJob(t, s, main, 3, scope)

			wantOld := func(when string, want bool) {
				t.Helper()
				if _, err := tryGit(workspace, nil, "cat-file", "-e", old.SHA+":f"); (err == nil) != want {
					t.Fatalf("%s: reading the old commit: %v, want it kept: %v", when, err, want)
				}
			}

			pruneIdle(t, s, prunePeriod)
			wantOld("after the period in which it was used", true)

			runJob(t, s, retried, 4, scope)
			pruneIdle(t, s, prunePeriod-time.Hour)
			wantOld("during the next period", true)

			pruneIdle(t, s, time.Hour, s.ObjectsDir(main))
			wantOld("while a job runs", true)

			if err := s.prune(t.Context(), mirrorOf(t, s, main), time.Time{}, nil); !errors.Is(err, errMirrorUsed) {
				t.Errorf("a prune during which a job starts returned %v", err)
			}
			wantOld("after a job has started", true)

			pruneIdle(t, s, 0)
			wantOld("after a period without a use", false)

			retry := runJob(t, s, retried, 5, scope)
			wantGit(t, retry, "", "fsck", "--no-dangling", "--connectivity-only")
			wantGit(t, retry, "v1", "describe", "--abbrev=0")

			pruneIdle(t, s, prunePeriod)
			pruneIdle(t, s, prunePeriod) // no commit was used
			next := o.commitAt(o.commit(main.Ref, files{"f": "next"}, main.SHA), main.Ref)
			if got := read(t, filepath.Join(runJob(t, s, next, 6, scope), "f")); got != "next" {
				t.Errorf("the next push has %q", got)
			}
		})
	}
}

func TestMirrorThatIsNeverIdleIsPrunedLater(t *testing.T) {
	o, s := newOrigin(t), open(t)
	main := o.commitAt(o.chain("refs/heads/main", 1), "refs/heads/main")
	runJob(t, s, main, 1, Scope{})

	for _, want := range []time.Duration{prunePeriod, 0} {
		if err := s.Prune(t.Context(), prunePeriod, func() []string { return nil }); err != nil {
			t.Fatal(err)
		}
		if got := read(t, filepath.Join(mirrorOf(t, s, main).dir, periodFile)); got != want.String() {
			t.Fatalf("the elapsed part of the period is %s, want %s", got, want)
		}
	}
}
