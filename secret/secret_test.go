package secret

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"pgregory.net/rapid"
)

func newTestBox(t testing.TB, seed byte) *Box {
	t.Helper()
	b, err := New(bytes.Repeat([]byte{seed}, 32))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestRoundTrip(t *testing.T) {
	b := newTestBox(t, 1)
	rapid.Check(t, func(t *rapid.T) {
		repo, name, value := rapid.String().Draw(t, "repo"), rapid.String().Draw(t, "name"), rapid.String().Draw(t, "value")
		sealed, err := b.Seal(repo, name, value)
		if err != nil {
			t.Fatal(err)
		}
		if len(value) > 3 && bytes.Contains(sealed, []byte(value)) {
			t.Fatalf("the ciphertext contains the plaintext")
		}
		if got, err := b.Open(repo, name, sealed); err != nil || got != value {
			t.Fatalf("opened %q, %v; sealed %q", got, err, value)
		}
		at := rapid.IntRange(0, len(sealed)-1).Draw(t, "at")
		sealed[at] ^= 1
		if got, err := b.Open(repo, name, sealed); !errors.Is(err, ErrSealed) {
			t.Fatalf("Open with byte %d changed = %q, %v; want ErrSealed", at, got, err)
		}
	})
}

// TestOpenRequiresSameContext checks that a value cannot be decrypted with another repository, name, key or format
// version.
func TestOpenRequiresSameContext(t *testing.T) {
	b := newTestBox(t, 1)
	sealed, err := b.Seal("acme/api", "TOKEN", "swordfish")
	if err != nil {
		t.Fatal(err)
	}
	for name, open := range map[string]func() (string, error){
		"another repository":    func() (string, error) { return b.Open("acme/web", "TOKEN", sealed) },
		"all repositories":      func() (string, error) { return b.Open("", "acme/apiTOKEN", sealed) },
		"another name":          func() (string, error) { return b.Open("acme/api", "TOKEN2", sealed) },
		"shifted boundary":      func() (string, error) { return b.Open("acme/apiT", "OKEN", sealed) },
		"another cluster":       func() (string, error) { return newTestBox(t, 2).Open("acme/api", "TOKEN", sealed) },
		"empty ciphertext":      func() (string, error) { return b.Open("acme/api", "TOKEN", nil) },
		"future format version": func() (string, error) { return b.Open("acme/api", "TOKEN", append([]byte{9}, sealed[1:]...)) },
	} {
		if got, err := open(); !errors.Is(err, ErrSealed) {
			t.Errorf("%s: Open = %q, %v; want ErrSealed", name, got, err)
		}
	}
}

func TestSealsDiffer(t *testing.T) {
	b := newTestBox(t, 1)
	one, err1 := b.Seal("r", "N", "same")
	two, err2 := b.Seal("r", "N", "same")
	if err1 != nil || err2 != nil || bytes.Equal(one, two) {
		t.Errorf("sealing a value twice gave the same ciphertext (%v, %v)", err1, err2)
	}
}

func TestLimits(t *testing.T) {
	if _, err := New(make([]byte, 31)); err == nil {
		t.Error("a short key was accepted")
	}
	b := newTestBox(t, 1)
	if _, err := b.Seal("r", "N", strings.Repeat("x", MaxValue)); err != nil {
		t.Error(err)
	}
	if _, err := b.Seal("r", "N", strings.Repeat("x", MaxValue+1)); err == nil {
		t.Error("an oversized value was accepted")
	}
}
