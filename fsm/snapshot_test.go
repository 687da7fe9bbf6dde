package fsm

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"
)

// Version 1 has no secrets, caches or schedules. Its builds continue after the restore.
func TestSnapshotOfVersion1IsRead(t *testing.T) {
	restoreAndRun(t, "v1", "resume n2\nfinish 2.1 passed\nassign 2.2 n2 start=2\nassign 3.1 n2 start=2\nassign 5.0 n1\n"+
		"secret - A x\nfinish 5.0 passed jobs=a;manual cron=x\napprove 5.1\nsnapshot\nschedules")
}

// Version 2 has no timelines or audit log. Both start at the restore.
func TestSnapshotOfVersion2IsRead(t *testing.T) {
	restoreAndRun(t, "v2", "resume n2\nfinish 1.1 passed\nassign 1.2 n2\nassign 3.1 n2\nassign 4.0 n1\nreject 1.3\n"+
		"finish 4.0 passed jobs=a\nsnapshot\ntimeline 1\ntimeline 2\ntimeline 4\naudit")
}

// Version 3 has no remotes. They are recorded once the state version is raised.
func TestSnapshotOfVersion3IsRead(t *testing.T) {
	restoreAndRun(t, "v3", "push acme/old dddd branch=dev\nraise\nheads\npush acme/web eeee branch=dev\npush acme/api ffff branch=next\nresume n1\nfinish 1.1 passed\napprove 1.2\n"+
		"see acme/api +old=1111 done=1\nsnapshot\nheads\nschedules\ntimeline 1\naudit")
}

// Version 4 has no API tokens. They can be added once the state version is raised.
func TestSnapshotOfVersion4IsRead(t *testing.T) {
	restoreAndRun(t, "v4", "grants\nheads\nresume n2\nfinish 1.1 passed\napprove 1.2\nraise\ngrant ci reader repo=acme/api\npush acme/api dddd event=manual hand=ci\n"+
		"snapshot\ngrants\nheads\nschedules\ntimeline 1\ntimeline 4\naudit")
}

// Version 5 lacks Build.Verdict. Once the state version is raised, builds that only await approval release their
// concurrency slots and report the result of their other jobs to the forge.
func TestSnapshotOfVersion5IsRead(t *testing.T) {
	restoreAndRun(t, "v5", "notices\nassign 2.1 n1\nraise\nassign 2.1 n1\nnotices\nslots all")
}

// Snapshot version 7 is state version 6. This snapshot has ref states, lint warnings, and a push whose ref has not
// been checked on the remote yet.
func TestSnapshotOfVersion7IsRead(t *testing.T) {
	restoreAndRun(t, "v7", `notices
push acme/api aaaa from=0000 id=1 forge=gitlab url=https://gitlab.com/acme/api
assign 4.0 n1
finish 4.0 passed jobs=a head=dddd
push acme/web bbbb from=aaaa id=6
heads
notices`)
}

// Snapshot version 8 is state version 7. This snapshot has settings, a renamed repository with a queue limit of 1,
// a lost history segment, a removed node and a key rotation.
func TestSnapshotOfVersion8IsRead(t *testing.T) {
	restoreAndRun(t, "v8", "push acme/lib aaaa url=https://example.com/acme/old.git\npush acme/lib bbbb branch=next url=https://example.com/acme/old.git\nnode n9\nsnapshot\naudit")
}

// Snapshot version 9 is state version 8. This snapshot has a restricted secret, an environment with a deployment, a
// connected forge, an ACME certificate, a sign-in provider and a session.
func TestSnapshotOfVersion9IsRead(t *testing.T) {
	restoreAndRun(t, "v9", "snapshot\nnotices\ntimeline 1\naudit")
}

// Snapshot version 10 is state version 9. This snapshot has trigger jobs and the builds that they started.
func TestSnapshotOfVersion10IsRead(t *testing.T) {
	restoreAndRun(t, "v10", "snapshot\ntimeline 1\naudit")
}

// Snapshot version 11 is state version 10. This snapshot has measured resource usage, a reusable result and a
// checkpoint.
func TestSnapshotOfVersion11IsRead(t *testing.T) {
	restoreAndRun(t, "v11", "snapshot\nblobs\nreusable acme/web cccc\ntake 5.1 k1")
}

// Snapshot version 12 is state version 11. This snapshot has a job that was retried within its build, pending changes, a
// rollback, a build in which nothing ran, two workers with their tokens, a pool, and a node that only plans.
func TestSnapshotOfVersion12IsRead(t *testing.T) {
	restoreAndRun(t, "v12", "snapshot")
}

// Snapshot version 13 is state version 12. This snapshot has an unconfirmed restore, grants for a removed repository, a
// job that was rerun after a memory shortage, a running deployment that starts once, and a bot's push.
func TestSnapshotOfVersion13IsRead(t *testing.T) {
	restoreAndRun(t, "v13", "snapshot\ngrants\naudit")
}

// A restored snapshot is written back byte for byte until the state version is raised, because it may be sent to an
// older node.
func TestSnapshotKeepsOldFormat(t *testing.T) {
	for _, version := range []string{"v3", "v4", "v5", "v7", "v8", "v9", "v10", "v11", "v12", "v13"} {
		data, err := os.ReadFile("testdata/" + version + ".snapshot")
		if err != nil {
			t.Fatal(err)
		}
		s, err := Restore(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		var again bytes.Buffer
		if _, err := s.WriteTo(&again); err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(again.Bytes(), data) {
			t.Errorf("%s was written back differently: %d bytes, originally %d", version, again.Len(), len(data))
		}
	}
}

// restoreAndRun restores the snapshot of a version, runs a script and compares the output with the golden file.
func restoreAndRun(t *testing.T, version, script string) {
	data, err := os.ReadFile("testdata/" + version + ".snapshot")
	if err != nil {
		t.Fatal(err)
	}
	s, err := Restore(bytes.NewReader(data))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Verify(); err != nil {
		t.Fatal(err)
	}
	env := &scriptEnv{t: t, state: s, at: s.Now(), index: s.Index()}
	got := env.show() + env.block(script)
	path := "testdata/" + version + ".golden"
	if *rewrite {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil || got != string(want) {
		t.Errorf("%v; the output differs from %s (-rewrite accepts it):\n%s", err, path, got)
	}
}

// A snapshot with a newer version, or with version 0, is rejected.
func TestNewerSnapshotIsRejected(t *testing.T) {
	for _, version := range []uint{0, snapshotVersion + 1} {
		data, err := encMode.Marshal(snapshotHeader{Version: version})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Restore(bytes.NewReader(data)); !errors.Is(err, ErrUpgrade) {
			t.Errorf("version %d: got %v, want ErrUpgrade", version, err)
		}
	}
}

// A pull request cannot evict the repository's own caches.
func TestCachesOfAPullRequestAreBounded(t *testing.T) {
	s, _ := Apply(New(), 1, 1, []Command{{RaiseVersion: &RaiseVersion{Version: StateVersion}}})
	save := func(scope string, n int) {
		s, _ = Apply(s, s.Index()+1, 1, []Command{{
			At:        s.Now().Add(1),
			SaveCache: &SaveCache{Entry: CacheEntry{Repo: "r", Scope: scope, Key: key(n), Blob: Blob{Digest: "d"}}},
		}})
	}
	save("refs/heads/main", 0)
	for i := range maxRepoCaches + 1 {
		save("pull/refs/pull/7/head", i)
	}
	if _, ok := s.Cache("r", []string{"refs/heads/main"}, key(0), nil); !ok || s.caches.Len() != 1+maxUntrustedScopeCaches {
		t.Errorf("%d caches remain; the main branch's cache exists: %v", s.caches.Len(), ok)
	}
}

// Caches are limited per repository and in total. The least recently used are evicted.
func TestCachesAreBounded(t *testing.T) {
	start := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	tx := begin(New(), 1)
	for i := range maxCaches { // fills ten repositories, oldest first
		tx.setTime(start.Add(time.Duration(i)))
		repo := fmt.Sprint("r", i/maxRepoCaches)
		tx.putCache(&CacheEntry{Repo: repo, Scope: "repo", Key: key(i), Blob: Blob{Digest: "d"}, SavedAt: tx.now, UsedAt: tx.now})
	}
	s := tx.commit()
	do := func(c Command) {
		c.At = s.Now().Add(1)
		s, _ = Apply(s, s.Index()+1, 1, []Command{c})
		if err := s.Verify(); err != nil {
			t.Fatal(err)
		}
	}
	save := func(repo string, n int) {
		do(Command{SaveCache: &SaveCache{Entry: CacheEntry{Repo: repo, Scope: "repo", Key: key(n), Blob: Blob{Digest: "d"}}}})
	}
	has := func(repo string, n int, want bool) {
		t.Helper()
		if _, ok := s.Cache(repo, []string{"repo"}, key(n), nil); ok != want {
			t.Errorf("%s has cache %d: %v", repo, n, ok)
		}
	}
	do(Command{UseCache: &UseCache{Repo: "r0", Scope: "repo", Key: key(0)}})
	save("r1", maxCaches) // evicts only the oldest cache of r1
	has("r1", maxRepoCaches, false)
	has("r1", maxCaches, true)
	has("r0", 1, true)
	save("other", maxCaches) // evicts the least recently used cache overall
	has("r0", 0, true)
	has("r0", 1, false)
	has("other", maxCaches, true)
	if n := s.caches.Len(); n != maxCaches {
		t.Errorf("%d caches remain, want maxCaches", n)
	}
}

func key(n int) string { return fmt.Sprintf("k%05d", n) }
