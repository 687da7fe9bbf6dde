package testcluster

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/codepr/narwhal/internal/testing/needs"
	"github.com/codepr/narwhal/joblog"
)

// newTestDisk returns a Disk that is closed when the test ends.
func newTestDisk(t *testing.T) *Disk {
	t.Helper()
	needs.Root(t)
	d, err := NewDisk(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	})
	return d
}

// A power loss keeps synced data and discards some of the later writes.
func TestPowerLossDropsUnsyncedWrites(t *testing.T) {
	d := newTestDisk(t)
	path := filepath.Join(d.Path, "file")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	write := func(text string) {
		if _, err := f.WriteString(text); err != nil {
			t.Fatal(err)
		}
	}
	write("kept")
	if err := f.Sync(); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		write("x")
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	if err := os.Rename(path, path+"2"); err != nil {
		t.Fatal(err)
	}
	seed := uint64(0)
	for ; rand.New(rand.NewPCG(seed, 0)).IntN(2) != 0; seed++ { // find a seed that discards the first write
	}
	lost, err := d.CutPower(rand.New(rand.NewPCG(seed, 0)))
	if err != nil || lost < 1 || lost > 19 {
		t.Errorf("CutPower lost %d of 20 writes, %v; want 1 to 19", lost, err)
	}
	got, err := os.ReadFile(path + "2")
	if err != nil || !bytes.HasPrefix(got, []byte("kept")) || bytes.Count(got, []byte("x")) != 20-lost {
		t.Errorf("file = %q, %v; want the synced data and the surviving writes", got, err)
	}
	if lost, err := d.CutPower(rand.New(rand.NewPCG(seed, 0))); lost != 0 || err != nil {
		t.Errorf("second CutPower lost %d writes, %v; want 0", lost, err)
	}
}

// The log of a finished attempt is complete after a power loss.
func TestClosedLogSurvivesPowerLoss(t *testing.T) {
	d := newTestDisk(t)
	path := filepath.Join(d.Path, "log")
	w, err := joblog.Create(path, 0)
	if err != nil {
		t.Fatal(err)
	}
	for range 20 {
		w.Printf("line")
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	lost, err := d.CutPower(rand.New(rand.NewPCG(1, 0)))
	if err != nil || lost != 0 {
		t.Errorf("CutPower lost %d of 20 writes, %v; want 0", lost, err)
	}
	if got, err := os.ReadFile(path); err != nil || bytes.Count(got, []byte("line\n")) != 20 {
		t.Errorf("log = %q, %v; want 20 lines", got, err)
	}
}

// A write to a full disk fails, and a later power loss does not replay it.
func TestFullDisk(t *testing.T) {
	d := newTestDisk(t)
	if err := d.Fill(); err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(d.Path, "file")
	if err := os.WriteFile(path, []byte("text"), 0o600); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("write to a full disk: %v, want ENOSPC", err)
	}
	if err := d.Free(); err != nil {
		t.Fatal(err)
	}
	for seed := range uint64(4) {
		if _, err := d.CutPower(rand.New(rand.NewPCG(seed, 0))); err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(path); err != nil || len(got) > 0 {
			t.Fatalf("file = %q, %v; want it empty", got, err)
		}
	}
	if err := os.WriteFile(path, []byte("text"), 0o600); err != nil {
		t.Error(err)
	}
}

// A truncation whose space has been reused cannot be undone, so it survives a power loss.
func TestPowerLossAfterTruncationOnFullDisk(t *testing.T) {
	needs.Root(t)
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	d, err := NewDisk(t.TempDir())
	must(err)
	defer func() { must(d.Close()) }()
	path := filepath.Join(d.Path, "file")
	must(os.WriteFile(path, bytes.Repeat([]byte("x"), 1<<16), 0o600))
	must(os.Truncate(path, 3))
	must(d.Fill())
	_, err = d.CutPower(rand.New(rand.NewPCG(1, 0)))
	must(err)
	if got, err := os.ReadFile(path); err != nil || string(got) != "xxx" {
		t.Errorf("the file has %d bytes, want 3: %v", len(got), err)
	}
}
