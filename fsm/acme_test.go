package fsm

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/codepr/narwhal/internal/lib/stateversion"
)

func TestACMEFiles(t *testing.T) {
	f := &removalFixture{t, New()}
	set := func(key, sealed string) Command {
		return Command{SetACMEFile: &ACMEFile{Key: key, Sealed: []byte(sealed)}}
	}
	f.apply(set("a", "1"), ErrInvalid) // an older snapshot format cannot hold it
	f.apply(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Trust}}, nil)
	f.apply(set("", "1"), ErrInvalid)
	for _, key := range []string{"a/b/key", "a/b/cert", "a/bc"} {
		f.apply(set(key, "old"), nil)
	}
	f.apply(Command{LockACME: &LockACME{Name: "issue", Owner: "n1"}}, nil)

	before := f.State
	for v := range before.SealedValues() {
		f.apply(Command{Reseal: &Reseal{Kind: v.Kind, Name: v.Name, Was: v.Sealed, Sealed: []byte("new")}}, nil)
	}
	if f.SameSealedValues(before) || string(before.ACMEFiles("a/bc")[0].Sealed) != "old" ||
		slices.ContainsFunc(f.ACMEFiles(""), func(f ACMEFile) bool { return string(f.Sealed) != "new" }) {
		t.Errorf("after re-encryption: %+v; earlier state: %+v", f.ACMEFiles(""), before.ACMEFiles(""))
	}

	var snapshot bytes.Buffer
	if _, err := f.WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(&snapshot)
	if err != nil || !reflect.DeepEqual(restored.acme, f.acme) {
		t.Fatalf("the restored storage differs; error: %v", err)
	}

	f.apply(set("a/b", ""), nil)
	if files := f.ACMEFiles(""); len(files) != 1 || files[0].Key != "a/bc" {
		t.Errorf("after deleting a/b: %+v, want only a/bc", files)
	}
}

func TestACMELocks(t *testing.T) {
	f := &removalFixture{t, New()}
	f.apply(Command{RaiseVersion: &RaiseVersion{Version: stateversion.Trust}}, nil)
	start := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	for _, step := range []struct {
		at      time.Duration
		owner   string
		release bool
		want    error
	}{
		{0, "a", false, nil},
		{time.Second, "b", false, ErrACMELocked},
		{time.Second, "b", true, ErrACMELocked},
		{50 * time.Second, "a", false, nil}, // renewed
		{100 * time.Second, "b", false, ErrACMELocked},
		{111 * time.Second, "b", false, nil}, // expired
		{112 * time.Second, "b", true, nil},
		{113 * time.Second, "a", false, nil},
		{1000 * time.Hour, "c", false, nil},  // a leader with a wrong clock
		{120 * time.Second, "a", false, nil}, // its lock does not last for 1000 hours
	} {
		lock := &LockACME{Name: "issue", Owner: step.owner, Release: step.release}
		f.apply(Command{At: start.Add(step.at), LockACME: lock}, step.want)
	}
}
