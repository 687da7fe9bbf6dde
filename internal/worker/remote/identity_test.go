package remote

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/codepr/narwhal/internal/worker/tunnel"
)

func TestIdentityAcrossStarts(t *testing.T) {
	token, _ := tunnel.NewToken(bytes.Repeat([]byte{1}, 32))
	other, _ := tunnel.NewToken(bytes.Repeat([]byte{1}, 32))
	dir := t.TempDir()
	start := func(token string) *Client {
		t.Helper()
		c, err := NewClient(ClientConfig{Token: token, Dir: dir})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	refuse := func(token, reason string) {
		t.Helper()
		if _, err := NewClient(ClientConfig{Token: token, Dir: dir}); !errors.Is(err, ErrFinal) || !strings.Contains(err.Error(), reason) {
			t.Errorf("got %v, want a final error with %q", err, reason)
		}
	}
	update := func(c *Client, change func(*identity)) {
		t.Helper()
		if err := c.update(change); err != nil {
			t.Fatal(err)
		}
	}
	refuse("", "--token-file")
	start(other) // it never joined, so another token may follow
	first := start(token)
	if again := start(token); again.ID() != first.ID() { // the response to a single-use token may have been lost
		t.Errorf("the ID changed from %s to %s before the worker had joined", first.ID(), again.ID())
	}
	update(start(token), func(id *identity) { id.Welcome.Cert = []byte("certificate") })
	joined := start("")
	if joined.ID() != first.ID() || joined.identity.Incarnation>>startTimeBits != 4 {
		t.Errorf("the fourth start has ID %s and incarnation %d", joined.ID(), joined.identity.Incarnation)
	}
	refuse(other, "another token")
	update(joined, func(id *identity) { id.Spent = true })
	refuse(token, "ephemeral")

	for file, reason := range map[string]string{identityFile: "damaged", "identity.json": "a node"} {
		dir = t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, file), []byte("{}"), 0o600); err != nil {
			t.Fatal(err)
		}
		refuse(token, reason)
	}
}

// The leader sends an attempt only to the incarnation that it was placed on, so no two processes may have the same one.
func TestCopiesOfOneIdentityDiffer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		token, _ := tunnel.NewToken(bytes.Repeat([]byte{1}, 32))
		dir := t.TempDir()
		if _, err := NewClient(ClientConfig{Token: token, Dir: dir}); err != nil {
			t.Fatal(err)
		}

		parsed, err := tunnel.ParseToken(token)
		first, errFirst := openIdentity(dir, &parsed)
		time.Sleep(time.Millisecond)
		second, errSecond := openIdentity(dir, &parsed)
		if err := errors.Join(err, errFirst, errSecond); err != nil {
			t.Fatal(err)
		}

		if second.Incarnation <= first.Incarnation {
			t.Errorf("the later copy has the incarnation %d, and the earlier one %d", second.Incarnation, first.Incarnation)
		}
	})
}
