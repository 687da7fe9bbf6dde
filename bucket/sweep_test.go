package bucket

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/codepr/narwhal/fsm"
	"github.com/codepr/narwhal/internal/testing/s3test"
)

func cacheOf(keyName, digest string, size int64, holders ...fsm.NodeID) fsm.Command {
	return fsm.Command{SaveCache: &fsm.SaveCache{Entry: fsm.CacheEntry{Repo: "r", Scope: "repo", Key: keyName,
		Blob: fsm.Blob{Digest: digest, Size: size, Holders: holders}}}}
}

func apply(t *testing.T, s *fsm.State, at time.Time, commands ...fsm.Command) *fsm.State {
	t.Helper()
	for i := range commands {
		commands[i].At = at
	}
	s, results := fsm.Apply(s, s.Index()+1, 1, commands)
	for _, r := range results {
		if r.Err != nil {
			t.Fatal(r.Err)
		}
	}
	return s
}

// TestSweep checks that referenced objects are kept, that unreferenced ones are deleted once they are old, and that
// caches over the size limit are evicted first.
func TestSweep(t *testing.T) {
	store := newS3(t, "builds")
	b := openAndClaim(t, Config{URL: store.URL}, "c1")
	now := time.Now()
	state := fsm.New()
	name := func(text string) string { return digestOf([]byte(text)) }
	for _, text := range []string{"named", "least used", "elsewhere", "young", "old"} {
		put(t, b, fsm.BlobArchive, []byte(text))
	}
	put(t, b, fsm.BlobLog, []byte("old log"))
	// The order of the commands sets the order of use.
	state = apply(t, state, now.Add(-3*time.Hour), cacheOf("k1", name("least used"), 60, b.Holder()))
	state = apply(t, state, now.Add(-2*time.Hour), cacheOf("k2", name("named"), 60, "n1", b.Holder()))
	state = apply(t, state, now.Add(-4*time.Hour), cacheOf("k3", name("elsewhere"), 1000, "n1"))
	store.Set(func(s *s3test.State) {
		for k, o := range s.Objects {
			if k != key(fsm.BlobArchive, name("young")) {
				o.ModTime = now.Add(-48 * time.Hour)
				s.Objects[k] = o
			}
		}
		s.Objects[blobPrefix+"something else"] = s3test.Object{ModTime: now.Add(-1000 * time.Hour)}
	})
	sweeper := NewSweeper(SweepConfig{
		Bucket: b, State: func() *fsm.State { return state }, KeepLogs: 24 * time.Hour, Caches: 100, Log: slog.New(slog.DiscardHandler),
		Propose: func(_ context.Context, commands []fsm.Command) error {
			state = apply(t, state, now, commands...)
			return nil
		},
	})
	if err := sweeper.sweep(t.Context()); err != nil {
		t.Fatal(err)
	}
	want := []string{
		key(fsm.BlobArchive, name("named")), key(fsm.BlobArchive, name("elsewhere")),
		key(fsm.BlobArchive, name("young")), blobPrefix + "something else",
	}
	slices.Sort(want)
	if got := keys(t, b); !slices.Equal(got, want) {
		t.Errorf("remaining keys = %v, want %v", got, want)
	}
	if _, ok := state.Cache("r", []string{"repo"}, "k1", nil); ok {
		t.Error("the least recently used cache was not evicted")
	}
	if _, ok := state.Cache("r", []string{"repo"}, "k2", nil); !ok {
		t.Error("a cache within the size limit was evicted")
	}
}

// TestReferences checks that logs are deleted by age, and archives by their jobs' expiry settings.
func TestSweepKeepsTheFilesOfArchivedBuilds(t *testing.T) {
	store := newS3(t, "builds")
	b := openAndClaim(t, Config{URL: store.URL}, "c1")
	put(t, b, fsm.BlobArchive, []byte("archived"))
	put(t, b, fsm.BlobArchive, []byte("unreferenced"))
	ageObjects(store)
	archived := ObjectOf(fsm.BlobArchive, digestOf([]byte("archived")))
	historyErr := context.DeadlineExceeded
	sweeper := NewSweeper(SweepConfig{
		Bucket: b, State: fsm.New, Log: slog.New(slog.DiscardHandler),
		Archived: func(context.Context, *fsm.State) (func(Object) bool, error) {
			return func(o Object) bool { return o.Key == archived.Key }, historyErr
		},
	})
	if err := sweeper.sweep(t.Context()); err == nil || len(keys(t, b)) != 2 {
		t.Fatalf("with an unreadable history, the sweep returned %v and left %v", err, keys(t, b))
	}
	historyErr = nil
	if err := sweeper.sweep(t.Context()); err != nil || !slices.Equal(keys(t, b), []string{archived.Key}) {
		t.Errorf("the sweep returned %v and left %v, want only %s", err, keys(t, b), archived.Key)
	}
}

func TestReferences(t *testing.T) {
	now := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	log, expired, unexpired, shared := digestOf([]byte("log")), digestOf([]byte("expired")), digestOf([]byte("lasting")), digestOf([]byte("shared"))
	refs := References{now: now, keepLogs: 30 * 24 * time.Hour, needed: map[string]bool{
		key(fsm.BlobLog, log): true, key(fsm.BlobArchive, expired): false, key(fsm.BlobArchive, unexpired): true,
		key(fsm.BlobArchive, shared): true,
	}}
	for _, c := range []struct {
		kind      fsm.BlobKind
		digest    string
		age       time.Duration
		deletable bool
	}{
		{fsm.BlobLog, log, 29 * 24 * time.Hour, false},
		{fsm.BlobLog, log, 31 * 24 * time.Hour, true},
		{fsm.BlobArchive, expired, time.Hour, false}, // another job may have just uploaded the same blob
		{fsm.BlobArchive, expired, 25 * time.Hour, true},
		{fsm.BlobArchive, unexpired, 1000 * 24 * time.Hour, false},
		{fsm.BlobArchive, log, time.Hour, false}, // unreferenced as an archive, but recent
		{fsm.BlobArchive, log, 25 * time.Hour, true},
	} {
		o := Object{Key: key(c.kind, c.digest), Kind: c.kind, Digest: c.digest, PutAt: now.Add(-c.age)}
		if got := refs.deletable(o); got != c.deletable {
			t.Errorf("%s aged %s: deletable = %v", c.kind, c.age, got)
		}
	}
}

func TestSweepKeepsBackups(t *testing.T) {
	store := newS3(t, "builds")
	b := openAndClaim(t, Config{URL: store.URL}, "c1")
	backups, err := OpenBackups(t.Context(), store.URL)
	if err == nil {
		err = backups.Put(t.Context(), "backup", strings.NewReader("data"))
	}
	if err != nil {
		t.Fatal(err)
	}
	store.Set(func(s *s3test.State) {
		for key, o := range s.Objects {
			s.Objects[key] = s3test.Object{Data: o.Data, ModTime: o.ModTime.AddDate(-1, 0, 0)}
		}
	})
	sweepErr := NewSweeper(SweepConfig{Bucket: b, State: fsm.New, Log: slog.New(slog.DiscardHandler)}).sweep(t.Context())
	files, listErr := backups.List(t.Context())
	if err := errors.Join(sweepErr, listErr, backups.Close()); err != nil || len(files) != 1 {
		t.Errorf("backups after a sweep: %v, %v", files, err)
	}
}

func TestSweepAwaitsTheConfirmationOfARestore(t *testing.T) {
	store := newS3(t, "builds")
	b := openAndClaim(t, Config{URL: store.URL}, "c1")
	put(t, b, fsm.BlobArchive, []byte("uploaded after the backup"))
	ageObjects(store)

	state := apply(t, fsm.New(), time.Now(), fsm.Command{RaiseVersion: &fsm.RaiseVersion{Version: fsm.StateVersion}},
		fsm.Command{RaiseEpoch: &fsm.RaiseEpoch{Epoch: 2}})
	sweeper := NewSweeper(SweepConfig{
		Bucket: b, State: func() *fsm.State { return state }, Log: slog.New(slog.DiscardHandler),
	})
	if err := sweeper.sweep(t.Context()); err != nil || len(keys(t, b)) != 1 {
		t.Fatalf("before the confirmation, the sweep returned %v and left %v", err, keys(t, b))
	}

	state = apply(t, state, time.Now(), fsm.Command{ConfirmRestore: &fsm.ConfirmRestore{}})
	if err := sweeper.sweep(t.Context()); err != nil || len(keys(t, b)) != 0 {
		t.Errorf("after the confirmation, the sweep returned %v and left %v", err, keys(t, b))
	}
}

// ageObjects makes all objects old enough for a sweep.
func ageObjects(store *s3test.Server) {
	store.Set(func(s *s3test.State) {
		for k, o := range s.Objects {
			o.ModTime = time.Now().Add(-48 * time.Hour)
			s.Objects[k] = o
		}
	})
}
