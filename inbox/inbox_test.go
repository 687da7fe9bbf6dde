package inbox

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"go.etcd.io/bbolt"
)

func openInbox(t *testing.T, path string, bounds Bounds) *Inbox {
	t.Helper()
	in, err := Open(path, bounds, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = in.Close() })
	return in
}

func tempPath(t *testing.T) string { return filepath.Join(t.TempDir(), "inbox.db") }

func storeDelivery(t *testing.T, in *Inbox, repo, body string) string {
	t.Helper()
	d := Delivery{Path: "/hooks/github", Event: "push", Repo: repo}
	if err := in.Keep(&d, []byte(body)); err != nil {
		t.Fatal(err)
	}
	if !IDPattern.MatchString(d.ID) {
		t.Fatalf("ID %q", d.ID)
	}
	return d.ID
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func listIDs(t *testing.T, in *Inbox, f Filter) (ids []string) {
	t.Helper()
	all, err := in.List(f)
	must(t, err)
	for _, d := range all {
		ids = append(ids, d.ID)
	}
	return ids
}

// TestCrash reopens a file that was not closed. Pending deliveries must still be pending, and settled ones settled.
func TestCrash(t *testing.T) {
	path := tempPath(t)
	in := openInbox(t, path, Bounds{})
	settled := storeDelivery(t, in, "acme/api", "first")
	must(t, in.Settle(settled, Outcome{Status: Accepted, Build: 4, Key: "k"}))
	interrupted := storeDelivery(t, in, "acme/api", "second")
	later := storeDelivery(t, in, "acme/web", "third")
	data, err := os.ReadFile(path) // the contents that a crash would leave
	must(t, err)
	copied := tempPath(t)
	must(t, os.WriteFile(copied, data, 0o600))

	if d, _, ok, err := in.Waiting(""); ok || err != nil {
		t.Fatalf("claimed delivery %s was returned again: %v", d.ID, err)
	}
	in = openInbox(t, copied, Bounds{})
	d, body, err := in.Find(settled)
	if err != nil || d.Status != Accepted || d.Build != 4 || string(body) != "first" || d.SettledAt.IsZero() || !d.Verified {
		t.Errorf("settled delivery after the crash: %+v, body %q, error %v", d, body, err)
	}
	for _, want := range []string{interrupted, later} {
		d, _, ok, err := in.Waiting("")
		if err != nil || !ok || d.ID != want || d.Status != Waiting {
			t.Fatalf("waiting: %+v, %v, %v; want %s", d, ok, err, want)
		}
	}
	if _, _, ok, err := in.Waiting(""); ok || err != nil {
		t.Errorf("unexpected extra pending delivery: %v", err)
	}
	must(t, in.Settle(interrupted, Outcome{Status: Waiting, Reason: "no leader"}))
	select {
	case <-in.Wakes():
	default:
		t.Error("Wakes was not signaled")
	}
	if _, _, ok, _ := in.Waiting(interrupted); ok {
		t.Error("Waiting(id) returned a delivery, want none after id")
	}
	if d, _, ok, _ := in.Waiting(""); !ok || d.ID != interrupted || d.Reason != "no leader" {
		t.Errorf("waiting: %+v", d)
	}
	must(t, in.Settle(interrupted, Outcome{Status: Known, Build: 4}))
	must(t, in.Settle(later, Outcome{Status: Ignored, Reason: "ping"}))
	if _, _, ok, _ := in.Waiting(""); ok {
		t.Error("a delivery is still pending")
	}
}

func TestBounds(t *testing.T) {
	in := openInbox(t, tempPath(t), Bounds{Count: 4, Bytes: 100, Strangers: 3})
	var ids []string
	for i := range 6 {
		ids = append(ids, storeDelivery(t, in, "acme/api", fmt.Sprint("body ", i)))
		must(t, in.Settle(ids[i], Outcome{Status: Accepted}))
	}
	if got := listIDs(t, in, Filter{}); len(got) != 4 || got[0] != ids[5] || got[3] != ids[2] {
		t.Errorf("stored %v, listed %v", ids, got)
	}
	if _, _, err := in.Find(ids[0]); !errors.Is(err, ErrNotFound) {
		t.Errorf("oldest delivery: got %v, want ErrNotFound", err)
	}
	big := storeDelivery(t, in, "acme/api", string(make([]byte, 90)))
	if got := listIDs(t, in, Filter{}); len(got) != 2 || got[0] != big {
		t.Errorf("after a large delivery: listed %v", got)
	}
	// A delivery above the size limit is evicted at once, but Keep succeeds so that the webhook is still processed.
	huge := storeDelivery(t, in, "acme/api", string(make([]byte, 101)))
	if got := listIDs(t, in, Filter{}); len(got) != 0 {
		t.Errorf("listed %v after oversized delivery %s, want none", got, huge)
	}
	must(t, in.Settle(huge, Outcome{Status: Accepted}))
	must(t, in.db.View(func(tx *bbolt.Tx) error {
		if n, bytes := totals(tx); n != 0 || bytes != 0 || tx.Bucket(bodiesBucket).Stats().KeyN != 0 {
			t.Errorf("totals are %d deliveries and %d bytes, with %d bodies; want all zero", n, bytes,
				tx.Bucket(bodiesBucket).Stats().KeyN)
		}
		return nil
	}))
}

// TestUnverifiedDeliveries checks that a flood of unsigned requests does not evict signed ones.
func TestUnverifiedDeliveries(t *testing.T) {
	in := openInbox(t, tempPath(t), Bounds{Count: 5, Strangers: 3})
	signed := storeDelivery(t, in, "acme/api", "signed")
	stored := 0
	for range 1000 {
		d := Delivery{Path: "/hooks/github", Repo: "acme/api"}
		must(t, in.Refuse(&d, "the signature does not match"))
		if d.ID != "" {
			stored++
		}
	}
	if stored < unverifiedBurst || stored > 500 {
		t.Errorf("stored %d of a burst of 1000", stored)
	}
	all, err := in.List(Filter{Status: Refused})
	must(t, err)
	if len(all) != 3 || all[0].Verified || all[0].Reason != "the signature does not match" {
		t.Errorf("refused: %+v", all)
	}
	if _, body, err := in.Find(all[0].ID); err != nil || body != nil {
		t.Errorf("unverified body was stored: %q, %v", body, err)
	}
	if d, body, err := in.Find(signed); err != nil || string(body) != "signed" || d.Status != Waiting {
		t.Errorf("signed delivery: %+v %q %v", d, body, err)
	}
}

func TestExpiry(t *testing.T) {
	path := tempPath(t)
	in := openInbox(t, path, Bounds{})
	id := storeDelivery(t, in, "acme/api", "x")
	d := Delivery{Path: "/commit"}
	must(t, in.Refuse(&d, "not signed"))
	must(t, in.db.Update(func(tx *bbolt.Tx) error { return in.expire(tx, time.Now().Add(29*24*time.Hour)) }))
	if got := listIDs(t, in, Filter{}); len(got) != 2 {
		t.Fatalf("after 29 days: listed %v", got)
	}
	must(t, in.db.Update(func(tx *bbolt.Tx) error { return in.expire(tx, time.Now().Add(31*24*time.Hour)) }))
	if got := listIDs(t, in, Filter{}); len(got) != 0 {
		t.Errorf("after 31 days: listed %v", got)
	}
	if d, _, ok, err := in.Waiting(""); ok || err != nil { // an evicted delivery is not retried
		t.Errorf("%+v is pending, %v", d, err)
	}
	must(t, in.Settle(id, Outcome{Status: Accepted}))
}

func TestReplays(t *testing.T) {
	in := openInbox(t, tempPath(t), Bounds{})
	id := storeDelivery(t, in, "acme/api", "x")
	must(t, in.Settle(id, Outcome{Status: Accepted, Build: 3}))
	must(t, in.Replayed(id, Outcome{Status: Known, Build: 3}))
	if d, _, err := in.Find(id); err != nil || d.Status != Accepted || d.Build != 3 || d.Replays != 1 || d.ReplayedAt.IsZero() {
		t.Errorf("after a replay that found the same build: %+v, %v", d, err)
	}
	must(t, in.Replayed(id, Outcome{Status: Accepted, Build: 9}))
	if d, _, err := in.Find(id); err != nil || d.Build != 9 || d.Replays != 2 {
		t.Errorf("after a replay that created a build: %+v, %v", d, err)
	}
}

// TestCorruptFile checks that a truncated or overwritten file is renamed, and that the new inbox works.
func TestCorruptFile(t *testing.T) {
	for name, corrupt := range map[string]func([]byte) []byte{
		"cut":         func(data []byte) []byte { return data[:len(data)/2] },
		"overwritten": func(data []byte) []byte { return append(make([]byte, 16<<10), data[16<<10:]...) },
		"none":        func([]byte) []byte { return []byte("not a file of bbolt's at all") },
	} {
		path := tempPath(t)
		in := openInbox(t, path, Bounds{})
		for range 50 {
			storeDelivery(t, in, "acme/api", string(make([]byte, 5000)))
		}
		must(t, in.Close())
		data, err := os.ReadFile(path)
		must(t, err)
		must(t, os.WriteFile(path, corrupt(data), 0o600))
		in = openInbox(t, path, Bounds{})
		storeDelivery(t, in, "acme/api", "y")
		if got := listIDs(t, in, Filter{}); len(got) != 1 {
			t.Errorf("%s: listed %d deliveries, want 1", name, len(got))
		}
		if renamed, err := filepath.Glob(path + ".damaged-*"); err != nil || len(renamed) != 1 {
			t.Errorf("%s: renamed files %v, %v; want one", name, renamed, err)
		}
		must(t, in.Close())
	}
}

func TestTwoProcesses(t *testing.T) {
	path := tempPath(t)
	openInbox(t, path, Bounds{})
	if _, err := Open(path, Bounds{}, slog.New(slog.DiscardHandler)); err == nil {
		t.Fatal("a file that is in use was opened")
	}
	if renamed, _ := filepath.Glob(path + ".*"); len(renamed) != 0 {
		t.Errorf("a file that is in use was renamed: %v", renamed)
	}
}

func TestConcurrentWrites(t *testing.T) {
	in := openInbox(t, tempPath(t), Bounds{})
	var sending sync.WaitGroup
	for range 50 {
		sending.Go(func() {
			d := Delivery{Path: "/hooks/github"}
			if err := errors.Join(in.Keep(&d, []byte("x")), in.Settle(d.ID, Outcome{Status: Accepted})); err != nil {
				t.Error(err)
			}
		})
	}
	sending.Wait()
	if got := listIDs(t, in, Filter{Status: Accepted}); len(got) != 50 {
		t.Errorf("listed %d deliveries, want 50", len(got))
	}
}

func TestFullInboxKeepsANewDeliveryAfterTheClockWentBack(t *testing.T) {
	in := openInbox(t, tempPath(t), Bounds{Count: 1})
	in.lastIDMillis = time.Now().Add(time.Hour).UnixMilli()
	must(t, in.Settle(storeDelivery(t, in, "acme/api", "old"), Outcome{Status: Accepted}))

	in.lastIDMillis = 0 // as after a restart
	id := storeDelivery(t, in, "acme/api", "new")
	if got := listIDs(t, in, Filter{}); len(got) != 1 || got[0] != id {
		t.Errorf("the inbox has %v, want %s", got, id)
	}
}
