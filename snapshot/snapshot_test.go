package snapshot

import (
	"bytes"
	"errors"
	"io"
	"os"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) {
	workFactor = 10
	os.Exit(m.Run())
}

const testPassphrase = "correct horse battery"

var header = Header{
	ClusterID: "c1", Generation: 3, Index: 42, SavedAt: time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC), SavedBy: "v1",
	Keys: []byte("the-keys-of-the-cluster"),
}

func writeSnapshot(t *testing.T, state string) []byte {
	t.Helper()
	var file bytes.Buffer
	if err := Write(&file, testPassphrase, header, strings.NewReader(state)); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func TestRoundTrip(t *testing.T) {
	state := strings.Repeat("the state of the cluster ", 100_000)
	checkContents(t, writeSnapshot(t, state), state)
}

// The values are long, because ciphertext can contain a short one by chance.
func TestFileHasNoPlaintext(t *testing.T) {
	const id, keys, state = "the-id-of-the-cluster", "the-keys-of-the-cluster", "the state of the cluster"
	var file bytes.Buffer
	if err := Write(&file, testPassphrase, Header{ClusterID: id, Keys: []byte(keys)}, strings.NewReader(state)); err != nil {
		t.Fatal(err)
	}
	for _, secret := range []string{id, keys, state} {
		if bytes.Contains(file.Bytes(), []byte(secret)) {
			t.Errorf("%q appears in the file as plaintext", secret)
		}
	}
}

// Existing snapshots must stay readable when the format changes.
func TestFileOfVersion1IsRead(t *testing.T) {
	file, err := os.ReadFile("testdata/v1.snapshot")
	if err != nil {
		t.Fatal(err)
	}
	checkContents(t, file, strings.Repeat("the state of the cluster ", 100))
}

func checkContents(t *testing.T, file []byte, state string) {
	t.Helper()
	h, r, err := Open(bytes.NewReader(file), testPassphrase)
	if err != nil {
		t.Fatal(err)
	}
	got, err := io.ReadAll(r)
	if err != nil || string(got) != state {
		t.Errorf("got %d bytes of state, %v; wrote %d", len(got), err, len(state))
	}
	if h.ClusterID != header.ClusterID || h.Generation != 3 || h.Index != 42 || !h.SavedAt.Equal(header.SavedAt) ||
		h.SavedBy != "v1" || !bytes.Equal(h.Keys, header.Keys) {
		t.Errorf("header %+v", h)
	}
	if err := r.Close(); err != nil {
		t.Error(err)
	}
}

// TestDamage checks that a truncated or modified file is detected.
func TestDamage(t *testing.T) {
	var random strings.Builder // incompressible data fills several age chunks
	for x := uint32(1); random.Len() < 200_000; x = x*1664525 + 1013904223 {
		random.WriteByte(byte(x >> 24))
	}
	file := writeSnapshot(t, random.String())
	read := func(file []byte) error {
		_, r, err := Open(bytes.NewReader(file), testPassphrase)
		if err != nil {
			return err
		}
		defer func() { _ = r.Close() }()
		_, err = io.Copy(io.Discard, r)
		return err
	}
	for _, at := range []int{1000, len(file) / 2, len(file) - 1} {
		if err := read(file[:at]); !errors.Is(err, ErrDamaged) {
			t.Errorf("truncated to %d of %d bytes: %v, want ErrDamaged", at, len(file), err)
		}
		changed := bytes.Clone(file)
		changed[at] ^= 1
		if err := read(changed); !errors.Is(err, ErrDamaged) {
			t.Errorf("byte %d of %d changed: %v, want ErrDamaged", at, len(file), err)
		}
	}
}

func TestErrors(t *testing.T) {
	if err := Write(io.Discard, "short", header, strings.NewReader("")); err == nil || !strings.Contains(err.Error(), "12") {
		t.Errorf("Write with a short passphrase = %v, want an error with the minimum length", err)
	}
	file := writeSnapshot(t, "state")
	if _, _, err := Open(bytes.NewReader(file), "another passphrase"); !errors.Is(err, ErrPassphrase) {
		t.Errorf("Open with a wrong passphrase = %v, want ErrPassphrase", err)
	}
	for name, file := range map[string]string{"empty": "", "text": "hello\n", "binary": "\x00\x01\x02"} {
		if _, _, err := Open(strings.NewReader(file), testPassphrase); !errors.Is(err, ErrNotSnapshot) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
